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
  /** Those of this machine, as they are now. */
  readonly addresses: () => readonly string[];
  /** @throws where another daemon with this node's identity answers at that address. */
  readonly refuseTwinAt: (address: string) => Promise<void>;
  /** Closes connections that are dead, and opens others. */
  readonly reconnect: () => Promise<void>;
};

const retryMs = 1_000;
/** A proposal that got lost with a connection is made again. */
const attemptMs = 5_000;
const firstTokenTtlMs = 24 * 3_600_000;

/** An address that changed is looked for so often: the others give up a silent machine in seconds. */
const lookMs = 1_000;

/** Runs {@link announceSelf} for this host until the daemon stops. A refusal ends the daemon. */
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
 * Puts this node into the agreed state as it is today, and keeps it so: the first node of a new
 * cluster, one that came back with another name or labels, and one whose address changes while it
 * runs, as those of laptops do. Ends with the signal only.
 * @throws when the cluster refuses it for good, e.g. because the name is taken.
 */
export async function announceSelf(options: AnnounceOptions): Promise<void> {
  const { entered, state, self, logger, signal, clock } = options;
  const { maxVoters, addressRange } = options.settings;
  // Also at a later start, where the first one ended before this was agreed.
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
    // What was agreed before has to arrive first; then only a difference is worth an entry.
    const known = await whenCell(state, ({ nodes }) => nodes.has(self), { signal });
    const agreed = known.maxVoters ?? defaultMaxVoters;
    if (maxVoters !== undefined && maxVoters !== agreed) {
      const remedy = `skein voters ${maxVoters}`;
      logger.warn({ maxVoters, agreed, remedy }, "--voters counts for a new cluster only");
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
    // Nobody but this node says where it is: a copy of it did, or it did so itself, and the log has
    // just come this far. At its own address this very daemon would answer.
    if (agreed !== undefined && agreed !== told) {
      const { address } = await nodeOf(options, state.get().nodes.get(self));
      if (address !== agreed) await options.refuseTwinAt(agreed);
    }
    if (!sameValue(present, addresses)) {
      logger.info({ addresses: present }, "this machine's addresses have changed");
      await options.reconnect();
    }
    addresses = present;
    await tellChange(options);
    told = agreedAddress();
  }
}

/** Has the cluster agree on what has changed of this node, if anything has. */
async function tellChange(options: AnnounceOptions): Promise<void> {
  const { state, self, logger, clock } = options;
  await untilDone(options, async () => {
    const before = state.get().nodes.get(self);
    const now = await nodeOf(options, before);
    const shown = { ...now, labels: effectiveLabels(now.labels, now.assignedLabels) };
    if (before === undefined || sameValue(before, shown)) return undefined;
    logger.info({ address: now.address, name: now.name }, "this node has changed, telling all");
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

/** Made anew for each try: while there is no quorum, what is to be said may change. */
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
      // A bootstrap that is there already came from this node before a crash.
      if (outcome.code === "conflict") return;
      throw new RefusedError(outcome.message);
    } catch (error) {
      if (error instanceof RefusedError || signal.aborted) throw error;
      logger.debug({ error: messageOf(error) }, "not agreed yet, trying again");
      await clock.sleep(retryMs, { signal });
    }
  }
}

class RefusedError extends Error {}

/** A command finds only the usual socket by itself. */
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
    print(`A new cluster. To join another machine, make a token with: ${command}\n`);
    return;
  }
  const token = await createToken({ role: "node", ttlMs: firstTokenTtlMs, uses: 1 }, { signal });
  print(
    `A new cluster. Join another machine with:\n\n  ${token.joinCommand}\n\nThe token is good for one machine, within 24 hours; for the next one: ${command}\n`,
  );
}
