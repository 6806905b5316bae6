import t from "tap";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { protectedVolumeViews } from "../../../src/api/views/protected-volumes.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { awaitHealthyCluster, RestartGate } from "../../../src/cli/upgrade/await-cluster.ts";
import { listRebootBlockers } from "../../../src/features/nodes/reboot/blockers.ts";
import { CodedError } from "../../../src/lib/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { nodeDetail, quietSession } from "../../cli/views.ts";
import { matchWhole } from "../../match-whole.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { database, n2 } from "../replication/planner/planned-cluster.ts";

/** `b` is down for the first two polls. */
function cluster(overrides: { isUpgrading?: boolean }) {
  let polls = 0;
  const call = async () => [
    nodeDetail({ name: "a", status: "ready", role: "leader" }),
    nodeDetail({
      name: "b",
      status: ++polls > 2 ? "ready" : "failed",
      role: "voter",
      ...overrides,
    }),
  ];
  const notes: string[] = [];
  const client = { call } as unknown as Session["client"];
  return { session: quietSession(client, { note: (text) => notes.push(text) }), notes };
}

t.test("upgrade waits for a daemon that an earlier run has restarted", async (t) => {
  const { session, notes } = cluster({ isUpgrading: true });
  matchWhole(t, await awaitHealthyCluster(session, 0), [{ status: "ready" }, { status: "ready" }]);
  t.strictSame(notes, ["b: waiting for its daemon, which an upgrade has restarted\n"]);
});

t.test("upgrade does not wait for a daemon that is down for another reason", async (t) => {
  await t.rejects(awaitHealthyCluster(cluster({}).session, 0), /while b is not ready \(failed\)/);
});

/** The leader `a` and the voter `b`, with a volume whose primary and standby are in sync. */
class GateWorld {
  readonly storage = new OperatedCluster(database({})).protect();
  readonly clock = new VirtualClock(0);
  readonly notes: string[] = [];
  b: Partial<NodeView> = {};
  listVolumes = () => protectedVolumeViews(this.storage.facts);
  readonly #client = {
    call: async (route: string) => (route === "listNodes" ? this.#listNodes() : this.listVolumes()),
  } as unknown as Session["client"];
  readonly session = quietSession(this.#client, { note: (text) => this.notes.push(text) });
  readonly #gate = new RestartGate(this.session, this.clock);
  isOpen = false;

  /** Begins the wait before the next node. */
  async wait(): Promise<void> {
    this.isOpen = false;
    void this.#gate.wait().then(() => {
      this.isOpen = true;
    });
    await this.clock.advance(0);
  }

  #listNodes() {
    return [
      nodeDetail({ name: "a", status: "ready", role: "leader" }),
      nodeDetail({ name: "b", status: "ready", role: "voter", ...this.b }),
    ];
  }
}

t.test("upgrade stops for a node that shuts down, and without a leader", async (t) => {
  const world = new GateWorld();
  world.b = { shutdown: { phase: "moving", sinceMs: 0 }, role: "learner" };
  await t.rejects(awaitHealthyCluster(world.session, 0), /while b is shutting down/);
  const call = async () => [nodeDetail({ name: "a", status: "ready", role: "voter" })];
  const leaderless = quietSession({ call } as unknown as Session["client"]);
  await t.rejects(awaitHealthyCluster(leaderless, 0), /while there is no leader/);
});

t.test("upgrade waits for a volume operation and a new voter, as a reboot does", async (t) => {
  const world = new GateWorld();
  world.storage.change({ kind: "begin", request: { kind: "move", to: n2 } });
  world.b = { role: "learner" };
  await world.wait();
  world.storage.complete(n2);
  await world.clock.advance(10_000);
  t.notOk(world.isOpen, "the learner still delays it");
  world.b = {};
  await world.clock.advance(1_000);
  t.ok(world.isOpen);
  t.strictSame(world.notes, [
    "waiting up to 5 min: b is becoming a voter\n",
    "waiting up to 5 min: volume data is moving\n",
  ]);
});

t.test("an operation that never ends delays an upgrade once, by five minutes", async (t) => {
  const world = new GateWorld();
  world.storage.change({ kind: "begin", request: { kind: "move", to: n2 } });
  await world.wait();
  await world.clock.advance(299_000);
  t.notOk(world.isOpen);
  await world.clock.advance(1_000);
  t.ok(world.isOpen);
  t.equal(world.notes.at(-1), "warning: going on after 5 min, although volume data is moving\n");
  await world.wait();
  t.ok(world.isOpen, "the next node does not wait for it again");
});

t.test("a standby that is behind blocks a reboot, but not an upgrade", async (t) => {
  const world = new GateWorld();
  world.storage.change({ kind: "set_in_sync", before: [n2], nodes: [] });
  const kinds = listRebootBlockers(world.storage.facts, new Map()).map(({ kind }) => kind);
  t.ok(kinds.includes("volume"), "the volume blocks a reboot");
  await world.wait();
  t.ok(world.isOpen);
});

t.test("a daemon that cannot list volumes can still be upgraded", async (t) => {
  const world = new GateWorld();
  world.listVolumes = () => {
    throw new CodedError("internal", "no volumes");
  };
  await world.wait();
  t.notOk(world.isOpen);
  await world.clock.advance(300_000);
  t.ok(world.isOpen, "after the delay");
});
