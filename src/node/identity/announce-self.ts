// Registers this node in the cluster state, and keeps its name, labels and address current.

import { resolve } from "node:path";
import {
  type Abortable,
  abortOnDispose,
  messageOf,
  shellQuoteIfNeeded,
  whenCell,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import {
  type ClusterNode,
  type Command,
  defaultMaxVoters,
  effectiveLabels,
  maxClusterVersion,
  sameValue,
} from "../../model/state/index.ts";
import { findActiveAddress } from "../../model/state/network/address-holders.ts";
import { createTlsIdentity } from "../../proxy/io/mesh/data-path.ts";
import { chooseAddressRange } from "../choose-address-range.ts";
import type { NodeContext } from "../context.ts";
import { resolveNodePaths } from "../paths.ts";
import { issueToken } from "../pki/issue-token.ts";
import { probeDataPath } from "../report/doctor-checks.ts";
import { defaultDataDirectory, type Settings } from "../settings.ts";
import { tlsFiles } from "../start-proxy.ts";
import { createAddressCache, readLinkFingerprint, readRouteFingerprint } from "./address-cache.ts";
import { AddressSelector } from "./address-selector.ts";
import { chooseAdvertiseAddress, listHostAddresses } from "./advertise-address.ts";
import { serveAddressConfirmation } from "./confirm-address.ts";
import { assertNoDuplicateAt } from "./duplicate-guard.ts";
import { openFormerHosts } from "./former-hosts.ts";

type CreateJoinToken = (
  request: { readonly role: "node"; readonly ttlMs: number; readonly uses: number },
  options: Abortable,
) => Promise<{ readonly joinCommand: string }>;

type AnnounceOptions = Pick<
  NodeContext,
  | "self"
  | "settings"
  | "membership"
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
  readonly addressSelector: AddressSelector;
  /** @throws if another daemon with this node's identity responds at that address. */
  readonly assertNoDuplicateAt: (address: string) => Promise<void>;
  /** Closes dead connections and opens new ones. */
  readonly reconnect: () => Promise<void>;
};

const retryMs = 1_000;
/** The timeout after which a proposal is retried, in case it was lost with its connection. */
const attemptTimeoutMs = 5_000;
const firstTokenTtlMs = 24 * 3_600_000;

/**
 * Address changes must be detected quickly, because an unreachable node is marked failed within
 * seconds.
 */
const pollMs = 1_000;

/** Runs {@link announceSelf} until the daemon stops. A rejection is fatal. */
export function startAnnouncing(context: NodeContext): void {
  const { paths, identity, libp2p, clock } = context;
  // A daemon also stops without its signal, for example when its node is removed.
  const signal = AbortSignal.any([context.signal, abortOnDispose(context.resources)]);
  const listAddresses = createAddressCache({
    list: listHostAddresses,
    fingerprint: readRouteFingerprint,
    links: readLinkFingerprint,
    clock,
  });
  // The public address moves between hosts, so it is not this node's.
  const addresses = () => {
    const publicAddress = findActiveAddress(context.state.get())?.spec.address;
    return listAddresses().filter((address) => address !== publicAddress);
  };
  const confirmAddress = serveAddressConfirmation({
    ...context,
    signal,
    reachesNode: async (id, address) => {
      const tls = createTlsIdentity(tlsFiles(context.trust.credentials.get()));
      return (await probeDataPath({ id, address }, tls)) === undefined;
    },
  });
  const formerHosts = openFormerHosts(paths.formerAddresses, context.logger);
  announceSelf({
    ...context,
    signal,
    createToken: (request, options) => issueToken(context, request, options),
    addresses,
    addressSelector: new AddressSelector({ ...context, addresses, confirmAddress, formerHosts }),
    assertNoDuplicateAt: (address) =>
      assertNoDuplicateAt(address, { dataDirectory: paths.data, identity, signal }),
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
  const { membership, state, self, logger, signal, clock } = options;
  const { maxVoters } = options.settings;
  // Also applies to a later start, if the first one ended before the bootstrap was committed.
  if (membership.isFounder && state.get().clusterId === "") {
    const addressRange = await chooseAddressRange(options.settings);
    if (addressRange !== options.settings.addressRange)
      logger.info({ addressRange }, "chose a service address range that this host does not use");
    await submitWithRetry(options, async () => ({
      kind: "bootstrap",
      clusterId: membership.credentials.clusterId,
      node: buildNodeRecord(options, { before: undefined, address: await selectAddress(options) }),
      ...(maxVoters === undefined ? {} : { maxVoters }),
      rules: maxClusterVersion,
      ...(addressRange === undefined ? {} : { addressRange }),
    }));
    await printJoinCommand(options);
  } else {
    // Wait for this node's committed record, so that only a difference is proposed.
    const known = await whenCell(state, ({ nodes }) => nodes.has(self), { signal });
    const committed = known.maxVoters ?? defaultMaxVoters;
    if (maxVoters !== undefined && maxVoters !== committed) {
      const remedy = `skein voters ${maxVoters}`;
      logger.warn(
        { maxVoters, agreed: committed, remedy },
        "--voters only applies to a new cluster",
      );
    }
    if (membership.kind === "resumed") await announceChange(options);
  }
  const committedAddress = () => state.get().nodes.get(self)?.address;
  let addresses = options.addresses();
  let announced = committedAddress();
  for (;;) {
    await clock.sleep(pollMs, { slackMs: pollMs / 2, signal });
    const present = options.addresses();
    const committed = committedAddress();
    const isUnchanged = sameValue(present, addresses) && committed === announced;
    if (isUnchanged && !options.addressSelector.isRetryDue) continue;
    // Only this identity changes its address, so either a duplicate did, or the log has just
    // reached an earlier change. Skip the local address, where this daemon itself would respond.
    if (committed !== undefined && committed !== announced) {
      const address = await detectAddress(options, committed);
      if (address !== committed) await options.assertNoDuplicateAt(committed);
    }
    if (!sameValue(present, addresses)) {
      logger.info({ addresses: present }, "host addresses changed");
      await options.reconnect();
    }
    addresses = present;
    await announceChange(options);
    announced = committedAddress();
  }
}

/** Commits this node's record if it has changed. */
async function announceChange(options: AnnounceOptions): Promise<void> {
  const { state, self, logger, clock } = options;
  await submitWithRetry(options, async () => {
    const address = await selectAddress(options);
    // Read the record afterwards: asking peers takes seconds, in which the node may be drained.
    const before = state.get().nodes.get(self);
    const current = buildNodeRecord(options, { before, address });
    const effective = {
      ...before,
      ...current,
      labels: effectiveLabels(current.labels, current.assignedLabels),
    };
    if (before === undefined || sameValue(before, effective)) return undefined;
    logger.info({ address: current.address, name: current.name }, "updating this node's record");
    return { kind: "admit_node", node: current, nowMs: clock.now() };
  });
}

async function detectAddress(
  { settings, self, state, addresses }: AnnounceOptions,
  known: string | undefined,
): Promise<string> {
  const others = [...state.get().nodes.values()].filter(({ id }) => id !== self);
  return await chooseAdvertiseAddress(settings, {
    known,
    others: others.map(({ address }) => address),
    present: addresses(),
    publicAddress: findActiveAddress(state.get())?.spec.address,
  });
}

async function selectAddress(options: AnnounceOptions): Promise<string> {
  const { state, self, membership, addressSelector } = options;
  const committed = state.get().nodes.get(self)?.address;
  if (committed === undefined) return await detectAddress(options, membership.address);
  return await addressSelector.select(committed, await detectAddress(options, committed));
}

function buildNodeRecord(
  { settings, self, clock }: AnnounceOptions,
  { before, address }: { readonly before: ClusterNode | undefined; readonly address: string },
): ClusterNode {
  const assignedLabels = before?.assignedLabels;
  return {
    id: self,
    name: settings.name,
    address,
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
async function submitWithRetry(
  { submit, clock, logger, signal }: AnnounceOptions,
  buildCommand: () => Promise<Command | undefined>,
): Promise<void> {
  for (;;) {
    try {
      const command = await buildCommand();
      if (command === undefined) return;
      const timeout = timeoutSignal(attemptTimeoutMs, signal);
      const outcome = await submit(command, { signal: timeout });
      if (outcome.kind === "accepted") return;
      // This node already committed the bootstrap before a crash.
      if (outcome.code === "conflict") return;
      throw new RejectedError(outcome.message);
    } catch (error) {
      if (error instanceof RejectedError || signal.aborted) throw error;
      logger.debug({ error: messageOf(error) }, "not committed yet, retrying");
      await clock.sleep(retryMs, { signal });
    }
  }
}

class RejectedError extends Error {}

/** Adds `--host` unless the CLI finds the socket by default. */
function tokenCommand({ dataDirectory }: Settings): string {
  if (dataDirectory === defaultDataDirectory(process.env)) return "skein token create";
  const path = resolve(resolveNodePaths(dataDirectory).apiSocket);
  const ownSocket = shellQuoteIfNeeded(path);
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
