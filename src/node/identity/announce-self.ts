// Registers this node in the cluster state, and keeps its name, labels and address current.

import { resolve } from "node:path";
import { type Abortable, abortOnDispose, messageOf, quoted, whenCell } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import {
  type ClusterNode,
  type Command,
  defaultMaxVoters,
  effectiveLabels,
  knownRules,
  sameValue,
} from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";
import { pathsOf } from "../paths.ts";
import { issueToken } from "../pki/issue-token.ts";
import { defaultDataDirectory, type Settings } from "../settings.ts";
import { addressLook, addressTables, linkStates } from "./address-look.ts";
import { machineAddresses, ownAddress } from "./own-address.ts";
import { refuseTwinAt } from "./twin.ts";

type CreateJoinToken = (
  request: { readonly role: "node"; readonly ttlMs: number; readonly uses: number },
  options: Abortable,
) => Promise<{ readonly joinCommand: string }>;

type AnnounceOptions = Pick<
  NodeContext,
  | "self"
  | "settings"
  | "entered"
  | "state"
  | "submit"
  | "clock"
  | "logger"
  | "print"
  | "isTerminal"
  | "signal"
> & {
  readonly createToken: CreateJoinToken;
  /** Returns the host's current addresses. */
  readonly addresses: () => readonly string[];
  /** @throws if another daemon with this node's identity responds at that address. */
  readonly refuseTwinAt: (address: string) => Promise<void>;
  /** Closes dead connections and opens new ones. */
  readonly reconnect: () => Promise<void>;
};

const retryMs = 1_000;
/** The timeout after which a proposal is retried, in case it was lost with its connection. */
const attemptMs = 5_000;
const firstTokenTtlMs = 24 * 3_600_000;

/**
 * Address changes must be detected quickly, because an unreachable node is marked failed within
 * seconds.
 */
const lookMs = 1_000;

/** Runs {@link announceSelf} until the daemon stops. A rejection is fatal. */
export function startAnnouncing(context: NodeContext): void {
  const { paths, identity, libp2p, clock } = context;
  // A daemon also stops without its signal, for example when its node is removed.
  const signal = AbortSignal.any([context.signal, abortOnDispose(context.resources)]);
  announceSelf({
    ...context,
    signal,
    createToken: (wanted, options) => issueToken(context, wanted, options),
    addresses: addressLook({
      list: machineAddresses,
      sign: addressTables,
      links: linkStates,
      clock,
    }),
    refuseTwinAt: (address) =>
      refuseTwinAt(address, { dataDirectory: paths.data, identity, signal }),
    reconnect: () => libp2p.reconnect(),
  }).catch((error: unknown) => {
    if (!signal.aborted) context.onFatal(error);
  });
}

/**
 * Bootstraps a new cluster, or updates this node's record after a restart with another name or
 * labels. Then follows address changes until the signal aborts.
 * @throws if the cluster rejects the node, for example because its name is taken.
 */
export async function announceSelf(options: AnnounceOptions): Promise<void> {
  const { entered, state, self, logger, signal, clock } = options;
  const { maxVoters, addressRange } = options.settings;
  // Also applies to a later start, if the first one ended before the bootstrap was committed.
  if (entered.isFounder && state.get().clusterId === "") {
    await untilDone(options, async () => ({
      kind: "bootstrap",
      clusterId: entered.credentials.clusterId,
      node: await nodeOf(options, undefined),
      ...(maxVoters === undefined ? {} : { maxVoters }),
      rules: knownRules,
      ...(addressRange === undefined ? {} : { addressRange }),
    }));
    await printJoinCommand(options);
  } else {
    // Wait for this node's committed record, so that only a difference is proposed.
    const known = await whenCell(state, ({ nodes }) => nodes.has(self), { signal });
    const agreed = known.maxVoters ?? defaultMaxVoters;
    if (maxVoters !== undefined && maxVoters !== agreed) {
      const remedy = `skein voters ${maxVoters}`;
      logger.warn({ maxVoters, agreed, remedy }, "--voters only applies to a new cluster");
    }
    if (entered.kind === "resumed") await tellChange(options);
  }
  const agreedAddress = () => state.get().nodes.get(self)?.address;
  let addresses = options.addresses();
  let told = agreedAddress();
  for (;;) {
    await clock.sleep(lookMs, { slackMs: lookMs / 2, signal });
    const present = options.addresses();
    const agreed = agreedAddress();
    if (sameValue(present, addresses) && agreed === told) continue;
    // Only this identity changes its address, so either a duplicate did, or the log has just
    // reached an earlier change. Skip the local address, where this daemon itself would respond.
    if (agreed !== undefined && agreed !== told) {
      const { address } = await nodeOf(options, state.get().nodes.get(self));
      if (address !== agreed) await options.refuseTwinAt(agreed);
    }
    if (!sameValue(present, addresses)) {
      logger.info({ addresses: present }, "host addresses changed");
      await options.reconnect();
    }
    addresses = present;
    await tellChange(options);
    told = agreedAddress();
  }
}

/** Commits this node's record if it has changed. */
async function tellChange(options: AnnounceOptions): Promise<void> {
  const { state, self, logger, clock } = options;
  await untilDone(options, async () => {
    const before = state.get().nodes.get(self);
    const now = await nodeOf(options, before);
    const shown = { ...now, labels: effectiveLabels(now.labels, now.assignedLabels) };
    if (before === undefined || sameValue(before, shown)) return undefined;
    logger.info({ address: now.address, name: now.name }, "updating this node's record");
    return { kind: "admit_node", node: now, nowMs: clock.now() };
  });
}

async function nodeOf(
  { settings, entered, self, state, addresses, clock }: AnnounceOptions,
  before: ClusterNode | undefined,
): Promise<ClusterNode> {
  const assignedLabels = before?.assignedLabels;
  const others = [...state.get().nodes.values()].filter(({ id }) => id !== self);
  return {
    id: self,
    name: settings.name,
    address: await ownAddress(settings, {
      known: before?.address ?? entered.address,
      others: others.map(({ address }) => address),
      present: addresses(),
    }),
    labels: settings.labels,
    ...(assignedLabels === undefined ? {} : { assignedLabels }),
    eligibility: before?.eligibility ?? "active",
    admittedAtMs: before?.admittedAtMs ?? clock.now(),
  };
}

/**
 * Retries until the command is committed. Rebuilds it each time, since it can change while there is
 * no quorum.
 */
async function untilDone(
  { submit, clock, logger, signal }: AnnounceOptions,
  make: () => Promise<Command | undefined>,
): Promise<void> {
  for (;;) {
    try {
      const command = await make();
      if (command === undefined) return;
      const inTime = timeoutSignal(attemptMs, signal);
      const outcome = await submit(command, { signal: inTime });
      if (outcome.kind === "accepted") return;
      // This node already committed the bootstrap before a crash.
      if (outcome.code === "conflict") return;
      throw new RefusedError(outcome.message);
    } catch (error) {
      if (error instanceof RefusedError || signal.aborted) throw error;
      logger.debug({ error: messageOf(error) }, "not committed yet, retrying");
      await clock.sleep(retryMs, { signal });
    }
  }
}

class RefusedError extends Error {}

/** Adds `--host` unless the CLI finds the socket by default. */
function tokenCommand({ dataDirectory }: Settings): string {
  if (dataDirectory === defaultDataDirectory(process.env)) return "skein token create";
  const path = resolve(pathsOf(dataDirectory).apiSocket);
  const ownSocket = quoted(path);
  return `skein token create --host ${ownSocket}`;
}

async function printJoinCommand(options: AnnounceOptions): Promise<void> {
  const { createToken, print, isTerminal, signal } = options;
  const command = tokenCommand(options.settings);
  if (!isTerminal) {
    print(`Created a new cluster. To join another node, create a token with: ${command}\n`);
    return;
  }
  const token = await createToken({ role: "node", ttlMs: firstTokenTtlMs, uses: 1 }, { signal });
  print(
    `Created a new cluster. Join another node with:\n\n  ${token.joinCommand}\n\nThe token is valid for one node and 24 hours. To create another: ${command}\n`,
  );
}
