import { Cell } from "../../lib/index.ts";
import { JoinService } from "../../transport/io/join/join-service.ts";
import { listHeldKeys, saveHeldKeys } from "../../transport/io/pki/cluster-key.ts";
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

/** Starts the node's PKI: the join service, certificate renewal and cluster key distribution. */
export function startTrust(
  context: LocalContext & Pick<NodeContext, "libp2p" | "raft" | "proxy" | "submit" | "tokenClock">,
): Trust {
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
    admit: createNodeAdmitter({ state, submit, now: (tokenId) => tokenClock.now(tokenId) }),
    now: () => clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const custody = { self, state, status: raft.status, keys: clusterKeys, clock };
  const cipher = createKeyCipher(identity, context.credentials.clusterId);
  const keyLoop = resources.use(
    new ClusterKeyLoop({
      ...custody,
      exchange: new KeyExchange({ ...custody, network, cipher }),
      firstRoot: activeRoot,
      save: (keys) => saveHeldKeys(paths.data, keys),
      saveState: () => raft.saveApplied(),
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
    activeRoot,
    clusterKeys,
    addKey: (key) => keyLoop.addKey(key),
    mayVote: (nodes, options) => keyLoop.mayVote(nodes, options),
  };
}
