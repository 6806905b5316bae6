import t from "tap";
import { Cell, nodeId, silentLogger, taskId } from "../../src/lib/index.ts";
import { fenceMarginMs, leaseMs, type ServiceSpec } from "../../src/model/spec/index.ts";
import { defaultReplication } from "../../src/model/spec/storage/protection-spec.ts";
import { apply } from "../../src/model/state/fsm/apply.ts";
import { maxClusterVersion } from "../../src/model/state/fsm/cluster-version.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { noObservations } from "../../src/model/state/observations.ts";
import { plannedStopMs } from "../../src/model/state/replication/failover-rules.ts";
import type { VolumeGroup } from "../../src/model/state/replication/volume-group.ts";
import { leaseExtensionMs, upgradeGraceMs } from "../../src/model/state/task-lease.ts";
import { settleTimeoutMs, watchSettled } from "../../src/node/consensus/settled.ts";
import { startFenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { type Deadlines, startWatchdog } from "../../src/node/fencing/watchdog.ts";
import { FencedStopTracker } from "../../src/scheduler/fenced-stop-tracker.ts";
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
  readonly observations = new Cell(noObservations);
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
    spec = serviceSpec({ failover }),
  }: {
    hasQuorum?: boolean;
    sinceMs?: number;
    found?: Deadlines;
    spec?: ServiceSpec;
  } = {}) {
    const put = { kind: "put_services", specs: [spec], nowMs: 0 } as const;
    const known = applyAll([put], clusterOf("n1"));
    this.state = new Cell<ClusterState>({
      ...known,
      rules: maxClusterVersion,
      tasks: new Map([[taskId("t1"), task()]]),
    });
    this.hasQuorum = hasQuorum;
    this.watch = startFenceWatch({
      self,
      state: this.state,
      observations: this.observations,
      submit: async (command) => {
        if (!this.hasQuorum) throw new Error("no leader can be found");
        const { state, outcome } = apply(this.state.get(), this.state.get().index + 1, command);
        this.state.set(state);
        return outcome;
      },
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

  /** Puts the volume `data` into a group with this lease. */
  setGroup(leaseMs: number, fields: Partial<VolumeGroup> = {}): VolumeGroup {
    const group: VolumeGroup = {
      id: "g",
      namespace: "default",
      volumes: ["data"],
      policy: defaultReplication,
      epoch: 1,
      origins: [],
      isActive: true,
      primary: self,
      standbys: [],
      inSync: [],
      retired: [],
      fence: { leaseMs, isConfirmed: false },
      ...fields,
    };
    this.state.set({ ...this.state.get(), volumeGroups: new Map([[group.id, group]]) });
    return group;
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

  t.test("keeps running while the quorum is slow", async (t) => {
    await using harness = new FenceHarness();
    harness.latencyMs = 3_000;
    t.equal(await harness.untilFencedOff(60_000), Number.POSITIVE_INFINITY);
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

t.test("A lease", async (t) => {
  t.test("outlives a restart of the daemon", async (t) => {
    const found = new Map([[taskId("t1"), 30_000]]);
    await using harness = new FenceHarness({ hasQuorum: false, found });
    t.equal(await harness.untilFencedOff(300_000), 30_000 - graceMs);
  });

  t.test("outlives its service, also if an unfenced one takes the name", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(2_000);
    const before = harness.held;
    const remove = { kind: "remove_services", services: [task().service] } as const;
    const put = { kind: "put_services", specs: [serviceSpec()], nowMs: 0 } as const;
    harness.state.set(applyAll([remove, put], harness.state.get()));
    await harness.clock.advance(300_000);
    t.strictSame([harness.held, harness.isFencedOff], [before, true]);
  });
});

t.test("An extension of the leases", async (t) => {
  const { signal } = new AbortController();
  const extend = { kind: "extend_leases", nodeId: self, durationMs: upgradeGraceMs } as const;

  t.test("reaches the watchdog, and makes the leader wait as much longer", async (t) => {
    await using harness = new FenceHarness();
    await Promise.all([harness.watch.extendLeases({ signal }), harness.clock.advance(3_000)]);
    const leftMs = (harness.held.get(task().id) ?? 0) - harness.clock.monotonic();
    t.ok(leftMs > upgradeGraceMs && leftMs < upgradeGraceMs + lease, `${leftMs} ms`);

    const stopped = task({ desired: "stopped", stoppedAtIndex: 9 });
    const state = { ...harness.state.get(), tasks: new Map([[stopped.id, stopped]]) };
    t.equal(new FencedStopTracker().ages(state, 0).get(stopped.id), -upgradeGraceMs);
  });

  t.test("is ended by the next daemon once the watchdog has shorter deadlines", async (t) => {
    const found = new Map([[task().id, lease + upgradeGraceMs]]);
    await using harness = new FenceHarness({ found });
    harness.isWatchdogDown = true;
    harness.state.set(applyAll([extend], harness.state.get()));
    await harness.clock.advance(20_000);
    t.equal(leaseExtensionMs(harness.state.get(), self), upgradeGraceMs);
    harness.isWatchdogDown = false;
    await harness.clock.advance(10_000);
    t.equal(leaseExtensionMs(harness.state.get(), self), 0);
  });
});

t.test("The lease of a volume group", async (t) => {
  const plain = serviceSpec();
  const mounts = [{ kind: "volume" as const, source: "data", target: "/data", readOnly: false }];
  const spec = { ...plain, template: { ...plain.template, mounts } };

  t.test(
    "is set and shortened without a stop, and enforced once the watchdog has it",
    async (t) => {
      await using harness = new FenceHarness({ spec });
      await harness.clock.advance(100_000);
      harness.latencyMs = 1_500;
      for (const leaseMs of [120_000, 25_000]) {
        harness.isWatchdogDown = true;
        const group = harness.setGroup(leaseMs);
        t.equal(await harness.untilFencedOff(20_000), Infinity);
        t.notOk(harness.watch.enforcesLease(group, leaseMs));
        harness.isWatchdogDown = false;
        await harness.clock.advance(10_000);
        t.ok(harness.watch.enforcesLease(group, leaseMs));
      }
    },
  );

  t.test(
    "applies if it is the shorter one, and runs out from the start of a failover",
    async (t) => {
      await using harness = new FenceHarness({ spec: { ...spec, failover } });
      harness.setGroup(25_000);
      await harness.clock.advance(5_000);
      const request = { kind: "failover", candidates: [] } as const;
      harness.setGroup(25_000, { operation: { id: 1, request, phase: "fencing" } });
      t.ok((await harness.untilFencedOff(300_000)) <= 25_000 - fenceMarginMs - graceMs);
    },
  );

  t.test("covers a task that was already stopping", async (t) => {
    await using harness = new FenceHarness({ spec });
    const stopped = task({ desired: "stopped", stoppedAtIndex: 9 });
    harness.state.set({ ...harness.state.get(), tasks: new Map([[stopped.id, stopped]]) });
    const group = harness.setGroup(25_000);
    await harness.clock.advance(30_000);
    t.ok(harness.watch.enforcesLease(group, 25_000));
    t.ok((harness.held.get(stopped.id) ?? Infinity) < 25_000);
  });

  t.test("does not stop a task whose grace period is longer", async (t) => {
    const template = { ...spec.template, stopGracePeriodMs: 600_000 };
    await using harness = new FenceHarness({ spec: { ...spec, template } });
    harness.setGroup(25_000);
    t.equal(await harness.untilFencedOff(60_000), Infinity);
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

  t.test("lets no container of a deleted task start", async (t) => {
    await using harness = new FenceHarness();
    await harness.clock.advance(2_000);
    harness.state.set({ ...harness.state.get(), tasks: new Map() });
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

t.test("An extension of a volume group's lease", async (t) => {
  const { signal } = new AbortController();
  const plain = serviceSpec();
  const mounts = [{ kind: "volume" as const, source: "data", target: "/data", readOnly: false }];
  const spec = { ...plain, template: { ...plain.template, mounts } };
  const leaseExtension = { id: 1, durationMs: plannedStopMs };
  const found = new Map([[task().id, plannedStopMs]]);
  const recordedIn = ({ state }: FenceHarness) =>
    state.get().volumeGroups?.get("g")?.leaseExtension;

  /** Returns how long the watchdog then lets the task run. */
  async function extend(harness: FenceHarness): Promise<number> {
    harness.setGroup(lease);
    await Promise.all([harness.watch.extendGroupLeases({ signal }), harness.clock.advance(2_000)]);
    return (harness.held.get(task().id) ?? Infinity) - harness.clock.monotonic();
  }

  t.test("lasts as long as the leader waits, and renewals do not move its end", async (t) => {
    await using harness = new FenceHarness({ spec });
    const leftMs = await extend(harness);
    t.ok(leftMs > plannedStopMs && leftMs < plannedStopMs + lease, `${leftMs} ms`);
    const before = harness.held;
    await harness.clock.advance(10_000);
    t.strictSame(harness.held, before);
  });

  t.test("leaves out a task whose service is fenced by itself", async (t) => {
    await using harness = new FenceHarness({ spec: { ...spec, failover } });
    const leftMs = await extend(harness);
    t.ok(leftMs < lease, `${leftMs} ms`);
    t.equal(recordedIn(harness), undefined, "so its failover stays automatic");
  });

  t.test("stays, like that of an upgrade, while a standby in sync has no known lag", async (t) => {
    await using harness = new FenceHarness({ spec, found });
    const standbys = [nodeId("n2")];
    const upgrade = { kind: "extend_leases", nodeId: self, durationMs: upgradeGraceMs } as const;
    harness.state.set(applyAll([upgrade], harness.state.get()));
    harness.setGroup(lease, { leaseExtension, standbys, inSync: standbys });
    await harness.clock.advance(20_000);
    t.strictSame(recordedIn(harness), leaseExtension);
    t.equal(leaseExtensionMs(harness.state.get(), self), upgradeGraceMs);
    harness.setGroup(lease, { leaseExtension, standbys, inSync: [] });
    await harness.clock.advance(2_000);
    t.equal(recordedIn(harness), undefined);
    t.equal(leaseExtensionMs(harness.state.get(), self), 0);
  });

  t.test("is ended by the next daemon once the watchdog has shorter deadlines", async (t) => {
    await using harness = new FenceHarness({ spec, found });
    harness.isWatchdogDown = true;
    harness.setGroup(lease, { leaseExtension });
    await harness.clock.advance(20_000);
    t.strictSame(recordedIn(harness), leaseExtension);
    harness.isWatchdogDown = false;
    await harness.clock.advance(10_000);
    t.equal(recordedIn(harness), undefined);
  });

  t.test("ends within a lease if its task was stopped during the restart", async (t) => {
    await using harness = new FenceHarness({ spec, found });
    const stopped = task({ desired: "stopped", stoppedAtIndex: 9 });
    harness.state.set({ ...harness.state.get(), tasks: new Map([[stopped.id, stopped]]) });
    harness.setGroup(lease, { leaseExtension });
    await harness.clock.advance(lease - 1_000);
    t.strictSame(recordedIn(harness), leaseExtension);
    await harness.clock.advance(5_000);
    t.equal(recordedIn(harness), undefined);
  });
});

t.test("The only writer of shared storage", async (t) => {
  const mount = { kind: "volume", source: "data", target: "/data", readOnly: false } as const;
  const base = serviceSpec();
  const spec = serviceSpec({
    mode: { kind: "replicated", replicas: 1 },
    update: { ...base.update, order: "stop-first" },
    template: { ...base.template, mounts: [{ ...mount, isShared: true }] },
  });
  const recordedLease = ({ state }: FenceHarness) =>
    state.get().tasks.get(taskId("t1"))?.claimLeaseMs;
  const growCluster = ({ state }: FenceHarness) =>
    state.set({ ...state.get(), nodes: clusterOf("n1", "n2", "n3").nodes });

  t.test("gains a lease while it runs, which is recorded once it is enforced", async (t) => {
    await using harness = new FenceHarness({ spec });
    harness.isWatchdogDown = true;
    growCluster(harness);
    t.equal(await harness.untilFencedOff(10_000), Number.POSITIVE_INFINITY);
    t.equal(recordedLease(harness), undefined);
    harness.isWatchdogDown = false;
    t.equal(await harness.untilFencedOff(10_000), Number.POSITIVE_INFINITY);
    t.equal(recordedLease(harness), 25_000);
    harness.hasQuorum = false;
    t.ok((await harness.untilFencedOff(60_000)) <= 25_000 - graceMs - fenceMarginMs);
  });

  t.test("loses its lease to a deploy that declines it", async (t) => {
    await using harness = new FenceHarness({ spec });
    growCluster(harness);
    await harness.untilFencedOff(5_000);
    t.equal(recordedLease(harness), 25_000);
    const specs = [{ ...spec, failover: { isUnfenced: true as const } }];
    harness.state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], harness.state.get()));
    await harness.untilFencedOff(5_000);
    t.equal(recordedLease(harness), undefined);
    harness.hasQuorum = false;
    t.equal(await harness.untilFencedOff(60_000), Number.POSITIVE_INFINITY);
  });
});
