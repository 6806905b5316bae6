import { Cell } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { AdmissionDesk } from "../../transport/io/join/admission.ts";
import {
  type ClusterKey,
  dropClusterKey,
  saveClusterKey,
} from "../../transport/io/pki/cluster-key.ts";
import { saveCredentials } from "../../transport/io/pki/credentials.ts";
import type { LocalContext, NodeContext, Trust } from "../context.ts";
import { TwinWatch } from "../identity/twin-watch.ts";
import { proxyConfiguration } from "../start-proxy.ts";
import { admitter } from "./admit.ts";
import { startCertificateLoop } from "./certificate-loop.ts";
import { startClusterKeyLoop } from "./cluster-key-loop.ts";

const keyAnswerMs = 2_000;

/** Starts the node's PKI: the join service, certificate renewal and cluster key distribution. */
export function startTrust(
  context: LocalContext & Pick<NodeContext, "libp2p" | "raft" | "proxy" | "submit" | "tokenTime">,
): Trust {
  const { self, settings, paths, entered, identity, state, clock, logger, resources } = context;
  const { libp2p: network, raft, proxy, submit, tokenTime } = context;
  const credentials = new Cell(context.credentials);
  const clusterKey = new Cell<ClusterKey | undefined>(entered.clusterKey);
  resources.defer(credentials.subscribe(() => network.useCredentials(credentials.get())));
  const twin = new TwinWatch(clock, state);
  const desk = new AdmissionDesk({
    onTwin: twin.met,
    network,
    identity,
    credentials: () => credentials.get(),
    clusterKey: () => clusterKey.get(),
    voters: () => raft.status.get().voters,
    keyHolders: () => [...raft.status.get().voters, ...raft.status.get().learners],
    isMember: (node) => state.get().nodes.has(node),
    admit: admitter({ state, submit, now: (tokenId) => tokenTime.now(tokenId) }),
    now: () => clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const keyLoop = resources.use(
    startClusterKeyLoop({
      self,
      status: raft.status,
      clusterKey,
      desk,
      save: (key) => saveClusterKey(paths.data, key),
      drop: () => dropClusterKey(paths.data),
      clock,
      logger: logger.child({ part: "trust" }),
    }),
  );
  const certificateLoop = resources.use(
    startCertificateLoop({
      credentials,
      desk,
      save: (renewed) => saveCredentials(paths.data, renewed),
      configureProxy: (renewed, wanted) =>
        proxy.configure(proxyConfiguration(context, renewed), wanted),
      clock,
      logger: logger.child({ part: "trust" }),
    }),
  );
  return {
    warnings: () => [...twin.warnings(), ...keyLoop.warnings(), ...certificateLoop.warnings()],
    credentials,
    clusterKey,
    mayVote: async (nodes, { signal }) => {
      // A leader that has lost the key itself must not block promotions.
      if (clusterKey.get() === undefined) return true;
      const inTime = timeoutSignal(keyAnswerMs, signal);
      return (await desk.holdersAmong(nodes, { signal: inTime })).length === nodes.length;
    },
  };
}
