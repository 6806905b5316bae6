import t from "tap";
import { Cell, nodeId, silentLogger, taskId } from "../../src/lib/index.ts";
import { fenceMarginMs, leaseMs } from "../../src/model/spec/index.ts";
import { storageMinVersion } from "../../src/model/state/fsm/cluster-version.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { settleTimeoutMs, watchSettled } from "../../src/node/consensus/settled.ts";
import { startFenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { type Deadlines, startWatchdog } from "../../src/node/fencing/watchdog.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../builders.ts";

const self = nodeId("n1");
const failover = { afterMs: 40_000, isFenced: true } as const;
const graceMs = 10_000;
const lease = leaseMs({ failover }) ?? 0;

/** A node with one fenced task, and a quorum whose reachability the test controls. */
class FenceHarness implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly state: Cell<ClusterState>;
  readonly watch;
  hasQuorum = true;
  held: Deadlines = new Map();
  isWatchdogDown = false;
  /** The latency of a barrier. */
  latencyMs = 5;

  constructor({
    hasQuorum = true,
    sinceMs,
    found = new Map(),
    rules = storageMinVersion,
  }: { hasQuorum?: boolean; sinceMs?: number; found?: Deadlines; rules?: number } = {}) {
    const put = { kind: "put_services", specs: [serviceSpec({ failover })], nowMs: 0 } as const;
    const known = applyAll([put], clusterOf("n1"));
    this.state = new Cell<ClusterState>({
      ...known,
      rules,
      tasks: new Map([[taskId("t1"), task()]]),
    });
    this.hasQuorum = hasQuorum;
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
        await this.clock.sleep(this.latencyMs, { signal });
        if (!this.hasQuorum) throw new Error("no leader can be found");
      },
      ...(sinceMs === undefined ? {} : { sinceMs }),
      clock: this.clock,
      logger: silentLogger,
    });
  }

  get isFencedOff(): boolean {
    return this.watch.fencedOff.get().has(taskId("t1"));
  }

  /** Returns the time until the task is fenced off, or infinity if that exceeds `limitMs`. */
  async untilFencedOff(limitMs: number): Promise<number> {
    const from = this.clock.monotonic();
    while (this.clock.monotonic() - from < limitMs) {
      if (this.isFencedOff) return this.clock.monotonic() - from;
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
    await using harness = new FenceHarness();
    t.equal(await harness.untilFencedOff(300_000), Number.POSITIVE_INFINITY);
  });

  t.test("stops before its lease expires, with the safety margin", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(20_000);
    harness.hasQuorum = false;
    const tookMs = await harness.untilFencedOff(300_000);
    // The lease was last renewed within the past second.
    const latestMs = lease - fenceMarginMs - graceMs;
    t.ok(tookMs <= latestMs + 100 && tookMs >= latestMs - 1_200, `${tookMs} ms`);
  });

  t.test("stops in time even if the barrier hangs", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(20_000);
    harness.latencyMs = 3_600_000;
    const tookMs = await harness.untilFencedOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test("counts its lease from the request, not from the response", async (t) => {
    await using harness = new FenceHarness();
    harness.latencyMs = 1_900;
    await harness.clock.advance(20_000);
    harness.hasQuorum = false;
    const tookMs = await harness.untilFencedOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test("may run again when the quorum returns", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(5_000);
    harness.hasQuorum = false;
    await harness.clock.advance(60_000);
    t.equal(harness.isFencedOff, true);
    harness.hasQuorum = true;
    await harness.clock.advance(3_000);
    t.equal(harness.isFencedOff, false);
  });

  t.test("that is stopping gets no renewal, even with a quorum", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(5_000);
    const stopped = task({ desired: "stopped", stoppedAtIndex: 9 });
    harness.state.set({ ...harness.state.get(), tasks: new Map([[taskId("t1"), stopped]]) });
    const tookMs = await harness.untilFencedOff(300_000);
    t.ok(tookMs <= lease - fenceMarginMs - graceMs + 100, `${tookMs} ms`);
  });

  t.test(
    "is fenced off at daemon start before the agent acts on the last committed state",
    async (t) => {
      await using harness = new FenceHarness({ hasQuorum: false });
      const settled = watchSettled({
        barrier: () => Promise.reject(new Error("no leader can be found")),
        clock: harness.clock,
        logger: silentLogger,
        signal: new AbortController().signal,
      });
      const tookMs = await harness.untilFencedOff(300_000);
      t.ok(tookMs >= 0.8 * settleTimeoutMs && !settled.get(), `after ${tookMs} ms`);
      await harness.clock.advance(settleTimeoutMs);
      t.ok(settled.get() && harness.isFencedOff, "it stays fenced off once the agent acts");
    },
  );

  t.test("is fenced off immediately if the daemon has long been without a leader", async (t) => {
    await using harness = new FenceHarness({ hasQuorum: false, sinceMs: -settleTimeoutMs });
    t.equal(harness.isFencedOff, true);
  });

  t.test("that is new does not start before its first lease", async (t) => {
    await using harness = new FenceHarness({ hasQuorum: false });
    harness.state.set({ ...harness.state.get(), tasks: new Map() });
    await harness.clock.advance(30_000);
    t.equal(harness.isFencedOff, false);
    harness.state.set({ ...harness.state.get(), tasks: new Map([[taskId("t1"), task()]]) });
    await harness.clock.advance(10);
    t.equal(harness.isFencedOff, true);
    harness.hasQuorum = true;
    await harness.clock.advance(3_000);
    t.equal(harness.isFencedOff, false);
  });
});

t.test("The watchdog", async (t) => {
  const [t1, t2] = [taskId("t1"), taskId("t2")];
  const never = { signal: new AbortController().signal };

  t.test("holds the lease before a container starts, and none starts after expiry", async (t) => {
    await using harness = new FenceHarness();
    harness.isWatchdogDown = true;
    await t.rejects(harness.watch.confirmLease(t1, never), { code: "no_lease" });
    await harness.clock.advance(100);
    const isHeldAtStart = harness.watch.confirmLease(t1, never).then(() => harness.held.has(t1));
    await harness.clock.advance(1_000);
    harness.isWatchdogDown = false;
    await harness.clock.advance(5_000);
    t.ok(await isHeldAtStart);
    harness.hasQuorum = false;
    await harness.clock.advance(lease - fenceMarginMs);
    t.ok((harness.held.get(t1) ?? Infinity) <= harness.clock.monotonic());
    await t.rejects(harness.watch.confirmLease(t1, never), { code: "no_lease" });
  });

  t.test("keeps a previous daemon's deadline for a forgotten task, for a while", async (t) => {
    await using harness = new FenceHarness({ found: new Map([[t2, 10_000]]) });
    await harness.clock.advance(20_000);
    t.equal(harness.held.get(t2), 10_000);
    await harness.clock.advance(200_000);
    t.strictSame([...harness.held.keys()], [t1]);
  });

  t.test("releases a task whose service is no longer fenced", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(2_000);
    t.equal(harness.held.size, 1);
    harness.state.set(
      applyAll([{ kind: "put_services", specs: [serviceSpec()], nowMs: 0 }], harness.state.get()),
    );
    await harness.clock.advance(2_000);
    t.equal(harness.held.size, 0);
  });

  t.test("is not used while the node may fall back to 0.2", async (t) => {
    await using harness = new FenceHarness({ rules: storageMinVersion - 1 });
    await harness.clock.advance(2_000);
    await harness.watch.confirmLease(t1, never);
    t.equal(harness.held.size, 0);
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
