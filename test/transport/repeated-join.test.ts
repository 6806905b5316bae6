import t, { type Test } from "tap";
import { Cell, CodedError, type NodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { encodeToken } from "../../src/transport/index.ts";
import { joinCluster } from "../../src/transport/io/join/join.ts";
import { type Libp2pNetwork, startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { caFingerprint, createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { matchWhole } from "../match-whole.ts";
import { newIdentity, startJoinService } from "./real-nodes.ts";

type Seed = {
  readonly network: Libp2pNetwork;
  readonly clock: VirtualClock;
  readonly joiner: NodeId;
};

/** Joins a node that the seed already lists as a member. `commit` runs before the seed responds. */
async function joinAgain(t: Test, commit: (seed: Seed) => unknown, hasLeader = true) {
  const [identity, joiner] = [await newIdentity(t), await newIdentity(t)];
  const self = identity.nodeId;
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() });
  const clock = new VirtualClock();
  await using network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: () => undefined,
    members: new Cell<ReadonlySet<NodeId>>(new Set([self, joiner.nodeId])),
    clock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  const address = `127.0.0.1:${network.listenPort}`;
  startJoinService(network, {
    identity,
    holds: credentials,
    hasLeader: () => hasLeader,
    admit: async () => {
      await commit({ network, clock, joiner: joiner.nodeId });
      return [{ nodeId: self, address }];
    },
  });
  return await joinCluster({
    identity: joiner,
    seeds: [address],
    token: encodeToken({
      clusterId: "c1",
      role: "node",
      tokenId: "ab",
      secret: "the-secret-of-the-token",
      clusterPublicKey: credentials.clusterPublicKey,
      caFingerprint: caFingerprint(credentials.caPem),
      expiresAtMs: 4e12,
    }),
    name: "joiner",
    advertise: "127.0.0.1:7946",
    port: 7946,
    labels: {},
    rules: 1,
    signal: new AbortController().signal,
  });
}

t.test("a repeated join survives a slow commit, although the member does not gossip", async (t) => {
  await t.resolves(joinAgain(t, ({ clock }) => clock.advance(19_000)));
});

t.test("a repeated join survives the failure detector dropping the member", async (t) => {
  await t.resolves(joinAgain(t, ({ network, joiner }) => network.drop(joiner)));
});

t.test("the connection of a repeated join still has a deadline", async (t) => {
  const error = await t.rejects(joinAgain(t, ({ clock }) => clock.advance(31_000)));
  matchWhole(t, error, { code: "unreachable", failures: [{ kind: "interrupted" }] });
});

t.test("a commit that times out means a slow cluster, unless there is no leader", async (t) => {
  const timeOut = () => Promise.reject(new CodedError("no_quorum", "The commit timed out."));
  const slow = { code: "unreachable", failures: [{ kind: "interrupted" }] };
  await t.rejects(joinAgain(t, timeOut), slow);
  await t.rejects(joinAgain(t, timeOut, false), { code: "no_quorum" });
});
