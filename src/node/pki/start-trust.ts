import { type Abortable, Cell, deadline, type NodeId, whenCell } from "../../lib/index.ts";
import { isDownStatus, memberStatus, type Observations } from "../../model/state/observations.ts";
import { JoinService } from "../../transport/io/join/join-service.ts";
import { type HeldKey, listHeldKeys, saveHeldKeys } from "../../transport/io/pki/cluster-key.ts";
import { saveCredentials } from "../../transport/io/pki/credentials.ts";
import type { LocalContext, NodeContext, Trust } from "../context.ts";
import { listListeningHosts } from "../identity/advertise-address.ts";
import { DuplicateNodeTracker } from "../identity/duplicate-warning.ts";
import { proxyConfiguration } from "../start-proxy.ts";
import { createNodeAdmitter } from "./admit.ts";
import { startCertificateLoop } from "./certificate-loop.ts";
import { ClusterKeyLoop } from "./cluster-key-loop.ts";
import { createKeyCipher } from "./key-cipher.ts";
import { KeyExchange } from "./key-exchange.ts";

type Context = LocalContext &
  Pick<NodeContext, "libp2p" | "raft" | "proxy" | "submit" | "tokenClock" | "observations">;

/** Starts the node's PKI: the join service, certificate renewal and cluster key distribution. */
export function startTrust(context: Context): Trust {
  const { self, settings, paths, membership, identity, state, clock, logger, resources } = context;
  const { libp2p: network, raft, proxy, submit, tokenClock } = context;
  const credentials = new Cell(context.credentials);
  const clusterKeys = new Cell(listHeldKeys(membership.clusterKey));
  const activeRoot = () => {
    const { generation = 0, clusterPublicKey, caPem } = credentials.get();
    return state.get().keyring?.active ?? { generation, clusterPublicKey, caPem };
  };
  resources.defer(credentials.subscribe(() => network.useCredentials(credentials.get())));
  const duplicates = new DuplicateNodeTracker(clock, state);
  const joinService = new JoinService({
    onDuplicate: duplicates.record,
    network,
    identity,
    credentials: () => credentials.get(),
    findKey: (publicKey) => clusterKeys.get().find((key) => key.clusterPublicKey === publicKey),
    voters: () => raft.status.get().voters,
    isMember: (node) => state.get().nodes.has(node),
    hasLeader: () => raft.status.get().leader !== undefined,
    admit: createNodeAdmitter({
      state,
      submit,
      isDown: (node, options) => waitUntilDown(context, node, options),
      now: (tokenId) => tokenClock.now(tokenId),
    }),
    now: () => clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const keyLoop = resources.use(startKeyCustody(context, clusterKeys, activeRoot));
  const certificateLoop = resources.use(
    startCertificateLoop({
      self,
      state,
      credentials,
      joinService,
      listHosts: () => listListeningHosts(settings),
      onRootRetired: () => network.forgetCertificates(),
      save: (renewed) => saveCredentials(paths.data, renewed),
      configureProxy: (renewed, options) =>
        proxy.configure(proxyConfiguration(context, renewed), options),
      clock,
      logger: logger.child({ part: "trust" }),
    }),
  );
  return {
    warnings: () => [
      ...duplicates.warnings(),
      ...keyLoop.warnings(),
      ...certificateLoop.warnings(),
    ],
    credentials,
    rootsRevision: certificateLoop.rootsRevision,
    activeRoot,
    clusterKeys,
    addKey: (key) => keyLoop.addKey(key),
    mayVote: (nodes, options) => keyLoop.mayVote(nodes, options),
  };
}

/** A daemon that has just exited is still suspect. Shorter than the timeout of a join request. */
const downTimeoutMs = 6_000;

async function waitUntilDown(
  { observations, clock }: Context,
  node: NodeId,
  { signal }: Abortable,
): Promise<boolean> {
  const isDown = (observed: Observations) => isDownStatus(memberStatus(observed, node));
  using limit = deadline(clock, { timeoutMs: downTimeoutMs, signal });
  await whenCell(observations, isDown, limit).catch(() => undefined);
  return isDown(observations.get());
}

function startKeyCustody(
  context: Context,
  keys: Cell<readonly HeldKey[]>,
  firstRoot: Trust["activeRoot"],
): ClusterKeyLoop {
  const { self, state, raft, libp2p: network, identity, paths, clock, logger } = context;
  const shared = { self, state, status: raft.status, keys, clock };
  const cipher = createKeyCipher(identity, context.credentials.clusterId);
  return new ClusterKeyLoop({
    ...shared,
    exchange: new KeyExchange({ ...shared, network, cipher }),
    firstRoot,
    save: (changed) => saveHeldKeys(paths.data, changed),
    saveState: () => raft.saveApplied(),
    logger: logger.child({ part: "trust" }),
  });
}
