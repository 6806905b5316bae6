import { Cell } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { JoinService } from "../../transport/io/join/join-service.ts";
import {
  type ClusterKey,
  dropClusterKey,
  saveClusterKey,
} from "../../transport/io/pki/cluster-key.ts";
import { saveCredentials } from "../../transport/io/pki/credentials.ts";
import type { LocalContext, NodeContext, Trust } from "../context.ts";
import { listListeningHosts } from "../identity/advertise-address.ts";
import { DuplicateNodeTracker } from "../identity/duplicate-warning.ts";
import { proxyConfiguration } from "../start-proxy.ts";
import { createNodeAdmitter } from "./admit.ts";
import { startCertificateLoop } from "./certificate-loop.ts";
import { startClusterKeyLoop } from "./cluster-key-loop.ts";

const keyCheckTimeoutMs = 2_000;

/** Starts the node's PKI: the join service, certificate renewal and cluster key distribution. */
export function startTrust(
  context: LocalContext & Pick<NodeContext, "libp2p" | "raft" | "proxy" | "submit" | "tokenClock">,
): Trust {
  const { self, settings, paths, membership, identity, state, clock, logger, resources } = context;
  const { libp2p: network, raft, proxy, submit, tokenClock } = context;
  const credentials = new Cell(context.credentials);
  const clusterKey = new Cell<ClusterKey | undefined>(membership.clusterKey);
  resources.defer(credentials.subscribe(() => network.useCredentials(credentials.get())));
  const duplicates = new DuplicateNodeTracker(clock, state);
  const joinService = new JoinService({
    onDuplicate: duplicates.record,
    network,
    identity,
    credentials: () => credentials.get(),
    clusterKey: () => clusterKey.get(),
    findKey: () => clusterKey.get(),
    voters: () => raft.status.get().voters,
    keyHolders: () => [...raft.status.get().voters, ...raft.status.get().learners],
    isMember: (node) => state.get().nodes.has(node),
    admit: createNodeAdmitter({ state, submit, now: (tokenId) => tokenClock.now(tokenId) }),
    now: () => clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const keyLoop = resources.use(
    startClusterKeyLoop({
      self,
      status: raft.status,
      clusterKey,
      joinService,
      save: (key) => saveClusterKey(paths.data, key),
      drop: () => dropClusterKey(paths.data),
      clock,
      logger: logger.child({ part: "trust" }),
    }),
  );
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
    clusterKey,
    mayVote: async (nodes, { signal }) => {
      // A leader that has lost the key itself must not block promotions.
      if (clusterKey.get() === undefined) return true;
      const timeout = timeoutSignal(keyCheckTimeoutMs, signal);
      return (await joinService.findKeyHolders(nodes, { signal: timeout })).length === nodes.length;
    },
  };
}
