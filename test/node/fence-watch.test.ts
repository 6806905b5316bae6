import t from "tap";
import { Cell, nodeId, silentLogger, taskId } from "../../src/lib/index.ts";
import { fenceMarginMs, leaseMs } from "../../src/model/spec/index.ts";
import { storageMinVersion } from "../../src/model/state/fsm/rules.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { settleTimeoutMs as settlingMs, watchSettled } from "../../src/node/consensus/settled.ts";
import { startFenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { type Deadlines, startWatchdog } from "../../src/node/fencing/watchdog.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../builders.ts";

const self = nodeId("n1");
const failover = { afterMs: 40_000, isFenced: true } as const;
const graceMs = 10_000;
const lease = leaseMs({ failover }) ?? 0;

/** A node with one fenced task, and a quorum whose reachability the test controls. */
class Rig implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly state: Cell<ClusterState>;
  readonly watch;
  answers = true;
  held: Deadlines = new Map();
  isWatchdogDown = false;
  /** The latency of a barrier. */
  answerMs = 5;

  constructor({
    answers = true,
    sinceMs,
    found = new Map(),
    rules = storageMinVersion,
  }: { answers?: boolean; sinceMs?: number; found?: Deadlines; rules?: number } = {}) {
    const put = { kind: "put_services", specs: [serviceSpec({ failover })], nowMs: 0 } as const;
    const known = applyAll([put], clusterOf("n1"));
    this.state = new Cell<ClusterState>({
      ...known,
      rules,
      tasks: new Map([[taskId("t1"), task()]]),
    });
    this.answers = answers;
    this.watch = startFenceWatch({
      self,
      state: this.state,
      watchdog: {
        found,
        hold: async (deadlines) => {
          if (this.isWatchdogDown) throw new Error("it does not start");
          this.held = deadlines;
        },
      },
      barrier: async ({ signal }) => {
        await this.clock.sleep(this.answerMs, { signal });
        if (!this.answers) throw new Error("no leader can be found");
      },
      ...(sinceMs === undefined ? {} : { sinceMs }),
      clock: this.clock,
      logger: silentLogger,
    });
  }

  get isOff(): boolean {
    return this.watch.fencedOff.get().has(taskId("t1"));
  }

  /** Returns the time until the task is fenced off, or infinity if that exceeds `limitMs`. */
  async untilOff(limitMs: number): Promise<number> {
    const from = this.clock.monotonic();
    while (this.clock.monotonic() - from < limitMs) {
      if (this.isOff) return this.clock.monotonic() - from;
      await this.clock.advance(100);
    }
    return Number.POSITIVE_INFINITY;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.watch[Symbol.asyncDispose]();
  }
}

t.test("A fenced task", async (t) => {
  t.test("keeps running while the quorum responds", async (t) => {
    await using rig = new Rig();
    t.equal(await rig.untilOff(300_000), Number.POSITIVE_INFINITY);
  });

  t.test("stops before its lease expires, with the safety margin", async (t) => {
    await using rig = new Rig();
    await rig.clock.advance(20_000);
    rig.answers = false;
    const tookMs = await rig.untilOff(300_000);
    // The lease was last renewed within the past second.
    const latestMs = lease - fenceMarginMs - graceMs;
    t.ok(tookMs <= latestMs + 100 && tookMs >= latestMs - 1_200, `${tookMs} ms`);
  });

  t.test("stops in time even if the barrier hangs", async (t) => {
    await using rig = new Rig();
    await rig.clock.advance(20_000);
    rig.answerMs = 3_600_000;
    const tookMs = await rig.untilOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test("counts its lease from the request, not from the response", async (t) => {
    await using rig = new Rig();
    rig.answerMs = 1_900;
    await rig.clock.advance(20_000);
    rig.answers = false;
    const tookMs = await rig.untilOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test("may run again when the quorum returns", async (t) => {
    await using rig = new Rig();
    await rig.clock.advance(5_000);
    rig.answers = false;
    await rig.clock.advance(60_000);
    t.equal(rig.isOff, true);
    rig.answers = true;
    await rig.clock.advance(3_000);
    t.equal(rig.isOff, false);
  });

  t.test("that is stopping gets no renewal, even with a quorum", async (t) => {
    await using rig = new Rig();
    await rig.clock.advance(5_000);
    const stopped = task({ desired: "stopped", stoppedAtIndex: 9 });
    rig.state.set({ ...rig.state.get(), tasks: new Map([[taskId("t1"), stopped]]) });
    const tookMs = await rig.untilOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test(
    "is fenced off at daemon start before the agent acts on the last committed state",
    async (t) => {
      await using rig = new Rig({ answers: false });
      const settled = watchSettled({
        barrier: () => Promise.reject(new Error("no leader can be found")),
        clock: rig.clock,
        logger: silentLogger,
        signal: new AbortController().signal,
      });
      const tookMs = await rig.untilOff(300_000);
      t.ok(tookMs >= 0.8 * settlingMs && !settled.get(), `after ${tookMs} ms`);
      await rig.clock.advance(settlingMs);
      t.ok(settled.get() && rig.isOff, "it stays fenced off once the agent acts");
    },
  );

  t.test("is fenced off immediately if the daemon has long been without a leader", async (t) => {
    await using rig = new Rig({ answers: false, sinceMs: -settlingMs });
    t.equal(rig.isOff, true);
  });

  t.test("that is new does not start before its first lease", async (t) => {
    await using rig = new Rig({ answers: false });
    rig.state.set({ ...rig.state.get(), tasks: new Map() });
    await rig.clock.advance(30_000);
    t.equal(rig.isOff, false);
    rig.state.set({ ...rig.state.get(), tasks: new Map([[taskId("t1"), task()]]) });
    await rig.clock.advance(10);
    t.equal(rig.isOff, true);
    rig.answers = true;
    await rig.clock.advance(3_000);
    t.equal(rig.isOff, false);
  });
});

t.test("The watchdog", async (t) => {
  const [t1, t2] = [taskId("t1"), taskId("t2")];
  const never = { signal: new AbortController().signal };

  t.test("holds the lease before a container starts, and none starts after expiry", async (t) => {
    await using rig = new Rig();
    rig.isWatchdogDown = true;
    await t.rejects(rig.watch.confirmLease(t1, never), { code: "no_lease" });
    await rig.clock.advance(100);
    const isHeldAtStart = rig.watch.confirmLease(t1, never).then(() => rig.held.has(t1));
    await rig.clock.advance(1_000);
    rig.isWatchdogDown = false;
    await rig.clock.advance(5_000);
    t.ok(await isHeldAtStart);
    rig.answers = false;
    await rig.clock.advance(lease - fenceMarginMs);
    t.ok((rig.held.get(t1) ?? Infinity) <= rig.clock.monotonic());
    await t.rejects(rig.watch.confirmLease(t1, never), { code: "no_lease" });
  });

  t.test("keeps a previous daemon's deadline for a forgotten task, for a while", async (t) => {
    await using rig = new Rig({ found: new Map([[t2, 10_000]]) });
    await rig.clock.advance(20_000);
    t.equal(rig.held.get(t2), 10_000);
    await rig.clock.advance(200_000);
    t.strictSame([...rig.held.keys()], [t1]);
  });

  t.test("releases a task whose service is no longer fenced", async (t) => {
    await using rig = new Rig();
    await rig.clock.advance(2_000);
    t.equal(rig.held.size, 1);
    rig.state.set(
      applyAll([{ kind: "put_services", specs: [serviceSpec()], nowMs: 0 }], rig.state.get()),
    );
    await rig.clock.advance(2_000);
    t.equal(rig.held.size, 0);
  });

  t.test("is not used while the node may fall back to 0.2", async (t) => {
    await using rig = new Rig({ rules: storageMinVersion - 1 });
    await rig.clock.advance(2_000);
    await rig.watch.confirmLease(t1, never);
    t.equal(rig.held.size, 0);
  });

  t.test("kills at the deadline, and again after a start that was in flight", async (t) => {
    const clock = new VirtualClock();
    const running = new Set([t1, t2]);
    await using _watchdog = startWatchdog({
      deadlines: new Cell<Deadlines>(new Map([[t1, clock.monotonic() + 5_000]])),
      listRunning: async () =>
        [...running].map((id) => ({ taskId: id, kill: async () => running.delete(id) })),
      clock,
      logger: silentLogger,
    });
    await clock.advance(4_999);
    t.equal(running.size, 2);
    await clock.advance(1);
    t.strictSame([...running], [t2]);
    running.add(t1);
    await clock.advance(500);
    t.strictSame([...running], [t2]);
  });
});
