import t from "tap";
import { recover } from "../../../src/cli/commands/cluster/recover.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { Cell, type NodeId, nodeId } from "../../../src/lib/index.ts";
import { type ClusterState, emptyClusterState } from "../../../src/model/state/index.ts";
import { QuorumRecovery } from "../../../src/node/consensus/recovery.ts";
import type { EntryId, RaftStatus } from "../../../src/raft/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { applyAll, serviceSpec, template } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";

type Case = {
  readonly voters: string;
  readonly votersOutgoing?: string;
  readonly self: string;
  /** The last log index of each responding node. */
  readonly responding: Readonly<Record<string, number>>;
  readonly own?: number;
  readonly leader?: string;
  readonly stateOverrides?: Partial<ClusterState>;
};

const idsOf = (names: string): readonly NodeId[] => [...names].map(nodeId);

function createRecovery(given: Case) {
  const { voters, votersOutgoing = "", self, responding, own = 9, leader, stateOverrides } = given;
  const status: RaftStatus = {
    ...{ leader: leader === undefined ? undefined : nodeId(leader), term: 3, commitIndex: 5 },
    ...{ appliedIndex: 5, voters: idsOf(voters), votersOutgoing: idsOf(votersOutgoing) },
    ...{ learners: [], hasQuorum: false, feeder: undefined, isSettled: true },
    slowWriteMs: undefined,
  };
  const nodes: ClusterState["nodes"] = new Map(
    idsOf("abcde").map((id) => [
      id,
      { id, name: `m-${id}`, address: "", labels: {}, eligibility: "active", admittedAtMs: 0 },
    ]),
  );
  const positions = new Map<NodeId, EntryId>(
    Object.entries(responding).map(([node, index]) => [nodeId(node), { index, term: 3 }]),
  );
  const recovered: (readonly NodeId[])[] = [];
  const recovery = new QuorumRecovery({
    self: nodeId(self),
    raft: {
      status: new Cell(status),
      position: () => ({ index: own, term: 3 }),
      positions: async () => positions,
      recover: async ({ learners }) => {
        recovered.push(learners);
        return 10;
      },
    },
    state: new Cell({ ...emptyClusterState, clusterId: "shop", nodes, ...stateOverrides }),
    clock: new VirtualClock(),
  });
  const signal = AbortSignal.timeout(5_000);
  const refusal = async () => (await recovery.view({ signal })).refusal;
  return { recovery, recovered, refusal, signal };
}

t.test("recovery is refused while a quorum responds", async (t) => {
  const base: Case = { voters: "abc", self: "a", responding: { b: 9 } };
  t.match(await createRecovery(base).refusal(), /^2 of 3 voters respond, which is a quorum/);
  t.equal(await createRecovery({ ...base, responding: { d: 9 } }).refusal(), null);
  t.match(await createRecovery({ ...base, leader: "b" }).refusal(), /has a leader \(m-b\)/);
});

t.test(
  "recovery is allowed if the outgoing voters of a joint configuration have no quorum",
  async (t) => {
    // d was replacing the failed c when b was lost too, so only a is left of a, b and c.
    const change: Case = { voters: "abd", votersOutgoing: "abc", self: "a", responding: { d: 9 } };
    t.equal(await createRecovery(change).refusal(), null, "the new voters alone are no quorum");
    const both = { ...change, responding: { b: 9, d: 9 } };
    t.match(await createRecovery(both).refusal(), /voters respond, which is a quorum/);
  },
);

t.test("recovery must run on the node with the most recent log", async (t) => {
  const ahead: Case = { voters: "abcde", self: "a", responding: { b: 12 } };
  t.match(await createRecovery(ahead).refusal(), /^m-b has a more recent Raft log than this node/);
  const { recovery, recovered, signal } = createRecovery({ ...ahead, own: 13 });
  const lost = ["c", "d", "e"];
  await t.rejects(recovery.recover(["c", "d"], { signal }), { code: "conflict" });
  t.strictSame(await recovery.recover(lost, { signal }), { index: 10 });
  t.strictSame(recovered, [["b"]], "responding nodes become learners");
});

t.test(
  "recovery lists the volumes whose data is on lost nodes, also in a state of 0.1",
  async (t) => {
    const specs = ["db", "files"].map((name) => {
      const data = { kind: "volume", target: "/data", readOnly: false } as const;
      const mounts = [{ ...data, source: `shop_${name}` }];
      return serviceSpec({ name, template: template({ mounts }) });
    });
    const { services } = applyAll([{ kind: "put_services", specs, nowMs: 0 }]);
    const volumeHomes = new Map([
      ["shop_db#1", nodeId("b")],
      ["shop_files#1", nodeId("a")],
    ]);
    const base: Case = {
      voters: "abc",
      self: "a",
      responding: {},
      stateOverrides: { services, volumeHomes, rules: 1, storage: undefined as never },
    };
    const { recovery, signal } = createRecovery(base);
    const view = await recovery.view({ signal });
    t.strictSame(view.volumes, [{ volume: "shop_db", services: ["shop/db"] }]);

    let text = "";
    const print = (more: string) => {
      text += more;
    };
    const client = { call: async (route: string) => (route === "recovery" ? view : { index: 10 }) };
    await recover(quietSession(client as unknown as Session["client"], { print }), { yes: true });
    t.match(
      text,
      /data +of volume shop_db is lost with them: shop\/db will wait until it is restored/,
    );
    t.notMatch(text, /shop_files/);
  },
);
