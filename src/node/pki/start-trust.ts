import { Cell, type ReadableCell } from "../../lib/index.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import type { ProxyClient } from "../../proxy/io/control/proxy-client.ts";
import type { RaftRunner } from "../../raft/index.ts";
import { AdmissionDesk } from "../../transport/io/join/admission.ts";
import type { Libp2pNetwork } from "../../transport/io/libp2p-network.ts";
import {
  type ClusterKey,
  dropClusterKey,
  saveClusterKey,
} from "../../transport/io/pki/cluster-key.ts";
import { type Credentials, saveCredentials } from "../../transport/io/pki/credentials.ts";
import type { Base, Submit } from "../base.ts";
import type { startVoterLoop } from "../consensus/voter-loop.ts";
import { TwinWatch } from "../identity/twin-watch.ts";
import { proxyConfiguration } from "../start-proxy.ts";
import { admitter } from "./admit.ts";
import { startCertificateLoop } from "./certificate-loop.ts";
import { startClusterKeyLoop } from "./cluster-key-loop.ts";
import type { TokenTime } from "./token-time.ts";

export type Trust = {
  /** What a person has to look at. */
  warnings(): readonly string[];
  /** As they are now: certificates are renewed. */
  readonly credentials: ReadableCell<Credentials>;
  /** While this node votes. */
  readonly clusterKey: ReadableCell<ClusterKey | undefined>;
  /** Whether these nodes hold the cluster key: one of the voters has to, for ever. */
  readonly mayVote: Parameters<typeof startVoterLoop>[0]["mayVote"];
};

const keyAnswerMs = 2_000;

/** Lets machines in, and keeps certificates and the cluster key where they belong. */
export function startTrust(
  base: Base,
  parts: {
    readonly network: Libp2pNetwork;
    readonly raft: RaftRunner;
    readonly proxy: ProxyClient;
    readonly submit: Submit;
    readonly tokenTime: TokenTime;
    readonly starting: AsyncDisposableStack;
  },
): Trust {
  const { settings, paths, entered, identity, self, store, logger } = base;
  const { network, raft, proxy, submit, tokenTime, starting } = parts;
  const credentials = new Cell(base.credentials);
  const clusterKey = new Cell<ClusterKey | undefined>(entered.clusterKey);
  starting.defer(credentials.subscribe(() => network.useCredentials(credentials.get())));
  const twin = new TwinWatch(clock, store.state);
  const desk = new AdmissionDesk({
    onTwin: twin.met,
    network,
    identity,
    credentials: () => credentials.get(),
    clusterKey: () => clusterKey.get(),
    voters: () => raft.status.get().voters,
    keyHolders: () => [...raft.status.get().voters, ...raft.status.get().learners],
    isMember: (node) => store.state.get().nodes.has(node),
    admit: admitter({ state: store.state, submit, now: (tokenId) => tokenTime.now(tokenId) }),
    now: () => clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const keyLoop = starting.use(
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
  const certificateLoop = starting.use(
    startCertificateLoop({
      credentials,
      desk,
      save: (renewed) => saveCredentials(paths.data, renewed),
      configureProxy: (renewed, wanted) =>
        proxy.configure(proxyConfiguration(base, network, renewed), wanted),
      clock,
      logger: logger.child({ part: "trust" }),
    }),
  );
  return {
    warnings: () => [...twin.warnings(), ...keyLoop.warnings(), ...certificateLoop.warnings()],
    credentials,
    clusterKey,
    mayVote: async (nodes, { signal }) => {
      // A leader that has lost the key itself must not keep others from voting.
      if (clusterKey.get() === undefined) return true;
      const inTime = AbortSignal.any([signal, AbortSignal.timeout(keyAnswerMs)]);
      return (await desk.holdersAmong(nodes, { signal: inTime })).length === nodes.length;
    },
  };
}
