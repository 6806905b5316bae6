import t from "tap";
import { AlertEvaluator } from "../../../src/features/alerts/index.ts";
import { nodeId, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { parseLegacyFailure } from "../../../src/model/reasons/legacy/failures.ts";
import type { TaskFailure } from "../../../src/model/reasons/schemas.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { Task, TaskStatus } from "../../../src/model/state/index.ts";
import { clockWarnings } from "../../../src/node/report/clock-warning.ts";
import { linkWarnings } from "../../../src/node/report/link-warning.ts";
import { serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../../scheduler/fake-cluster.ts";
import { perTier } from "../../tier.ts";
import { AlertHarness, leaderStatus } from "./alert-harness.ts";

const GiB = 2 ** 30;
const crashed = 'The container exited (exit code 3). It printed last: "No db. Bye".';

function deployService(spec: Partial<ServiceSpec> = {}, options: FakeClusterOptions = {}) {
  const world = new FakeCluster(["n1", "n2", "n3"], options);
  const harness = new AlertHarness(world);
  world.put(spec);
  harness.run(10_000);
  /** Updates the status of the first desired task. */
  const set = (change: Partial<TaskStatus>) => {
    const [first] = world.running();
    if (first !== undefined) world.setStatus(first.id, { sinceMs: world.now, ...change });
  };
  return { world, looking: harness, set };
}

const replicas = (count: number) => ({ mode: { kind: "replicated", replicas: count } }) as const;
const withReservations = (reservations: object) => ({ template: template({ reservations }) });
const pinnedTo = (name: string) => ({
  placement: { constraints: [{ key: "node.hostname", operator: "==", value: name } as const] },
});

t.test("starts, healthy updates, scaling and drains raise no alert", async (t) => {
  for (let seed = 1; seed <= perTier({ gate: 6, full: 12 }); seed += 1) {
    const random = seededRandom(seed);
    const world = new FakeCluster(["n1", "n2", "n3"], { seed });
    const harness = new AlertHarness(world);
    const order = seed % 2 === 0 ? "stop-first" : "start-first";
    // With stop-first the nodes are full, so each new task waits for an old one's resources.
    const cpuMillis = order === "stop-first" ? 2_000 : 100;
    const version = (number: number): Partial<ServiceSpec> => ({
      ...(seed % 3 === 0 ? { mode: { kind: "global" } } : replicas(order === "stop-first" ? 6 : 4)),
      template: template({ image: `web:${number}`, reservations: { cpuMillis } }),
      update: { ...serviceSpec().update, order, monitorMs: 1_000 },
    });
    const shown = new Set<string>();
    for (let number = 1; number <= 3; number += 1) {
      world.put(version(number));
      if (number === 3 && order === "start-first") world.drain("n2");
      for (const ids of harness.run(2_000 + randomBelow(random, 20_000))) shown.add(ids);
    }
    t.strictSame([...shown], [""], `seed ${seed}`);
  }
});

t.test("pending tasks raise one alert, with the decisive cause", async (t) => {
  const cases: readonly (readonly [Partial<ServiceSpec>, ...string[]])[] = [
    [
      { ...replicas(5), ...withReservations({ cpuMillis: 2_500 }) },
      "2 of 5 tasks are pending: each reserves 2.5 CPUs, and the most available is 1.5 CPUs on n1.",
      "Free 1 CPU on n1, reserve less in deploy.resources.reservations, or add a node.",
      "skein why shop/web",
      "skein scale shop/web=3",
    ],
    [
      withReservations({ memoryBytes: 16 * GiB }),
      "All 3 tasks are pending: each reserves 16 GiB of memory, and the largest node eligible for them has 8 GiB.",
      "Reserve less in deploy.resources.reservations, or add a larger node.",
      "skein why shop/web",
    ],
    [
      { ...replicas(1), ...pinnedTo("n9") },
      "Its task is pending: no node meets the constraint node.hostname == n9.",
      "Change the constraints in the Compose file and redeploy, or add a node that meets them.",
      "skein why shop/web",
    ],
  ];
  for (const [spec, ...texts] of cases) t.strictSame(deployService(spec).looking.texts(), [texts]);
});

t.test("a node without a report delays the alert, but does not hide the cause", async (t) => {
  const world = new FakeCluster(["n1", "n2"]);
  const harness = new AlertHarness(world);
  const { members, reports } = world.observations;
  const withoutN2 = new Map([...reports].filter(([id]) => id !== "n2"));
  harness.inputOverrides = { observations: { members, reports: withoutN2 } };
  world.put({ ...replicas(1), ...withReservations({ memoryBytes: 16 * GiB }) });
  const causes = () =>
    harness
      .alerts()
      .filter(({ reason }) => reason === "no_place")
      .map(({ cause }) => cause);
  harness.run(10_000);
  t.strictSame(causes(), []);
  harness.run(20_000);
  t.strictSame(causes(), [
    "Its task is pending: it reserves 16 GiB of memory, and the largest node eligible for it has 8 GiB.",
  ]);
});

t.test("a missing label is suggested only for a node that would then fit", async (t) => {
  const constraints = [
    { key: "node.labels.disk", operator: "==", value: "fast ssd" },
    { key: "node.labels.zone", operator: "==", value: "b" },
  ] as const;
  const { world, looking: harness } = deployService({
    placement: { constraints: [...constraints] },
  });
  const suggestions = () => {
    harness.run(30_000);
    return harness.alerts().flatMap(({ actions }) => actions.map(({ command }) => command));
  };
  world.join("n4", { zone: "b", disk: "slow" });
  world.join("n5", { zone: "b" });
  world.drain("n5");
  t.strictSame(suggestions(), ["skein why shop/web"]);
  world.join("n6", { zone: "b" });
  t.strictSame(suggestions(), ["skein why shop/web", "skein node label n6 'disk=fast ssd'"]);
});

t.test("node_lost is raised before no_place for the tasks pinned to that node", async (t) => {
  const { world, looking: harness } = deployService({ ...replicas(1), ...pinnedTo("n3") });
  world.setMember("n3", "suspect");
  t.strictSame(harness.run(3_000), [""], "a suspect node raises no alert");
  world.setMember("n3", "failed");
  const lostAtMs = world.now;
  t.strictSame(harness.run(10_000), [
    "node/n3:node_lost",
    "node/n3:node_lost,service/shop/web:no_place",
  ]);
  t.strictSame(
    harness.alerts().map(({ cause }) => cause),
    [
      "n3 is unreachable, and 1 task on it is not replaced yet.",
      "Its task is pending: only n3, which is unreachable, could run it.",
    ],
  );
  t.equal(harness.alerts()[0]?.sinceMs, lostAtMs);
  world.setMember("n3", "alive");
  t.strictSame(harness.texts(), []);
});

t.test("data on an unreachable node is offered its backup, instead of a reset", async (t) => {
  const { world, looking: harness } = deployService({
    ...replicas(1),
    ...pinnedTo("n3"),
    template: template({
      mounts: [{ kind: "volume", source: "data", target: "/data", readOnly: false }],
    }),
  });
  world.setMember("n3", "failed");
  const adviceAfter = (ms: number) => {
    harness.run(ms);
    const alert = harness.alerts().find(({ reason }) => reason === "no_place");
    return [alert?.remedy, ...(alert?.actions ?? []).map(({ command }) => command)].join(" ");
  };
  t.match(adviceAfter(30_000), "skein volume reset data");

  const success = { atMs: 1_000, id: "a", bytes: 1 };
  const status = { lineage: "a", cluster: "a", repository: "/backups", sinceMs: 0, success };
  world.submit({ kind: "record_backup", name: "data", nodeId: nodeId("n3"), status });
  const advice = adviceAfter(30_000);
  t.match(advice, "restore the backup of 1970-01-01T00:00:01");
  t.notMatch(advice, "volume reset");
});

t.test("an upgrading node raises node_lost only after a minute", async (t) => {
  const { world, looking: harness } = deployService(replicas(0));
  harness.reportOverrides.set("n2", { isUpgrading: true });
  world.setMember("n2", "left");
  t.strictSame(harness.run(59_000), [""]);
  t.strictSame(harness.run(2_000), ["", "node/n2:node_lost"]);
});

t.test("drain_blocked belongs to the node, and dates from the drain request", async (t) => {
  const { world, looking: harness } = deployService({
    ...replicas(3),
    ...withReservations({ cpuMillis: 3_000 }),
  });
  world.drain("n2");
  const drainedAtMs = world.now;
  t.strictSame(harness.run(30_000), ["node/n2:drain_blocked:shop/web"]);
  const [alert] = harness.alerts();
  t.match(alert, { namespace: "shop", severity: "warning", cause: /most available is 1 CPU/ });
  t.ok(Math.abs((alert?.sinceMs ?? 0) - drainedAtMs) <= 250);
});

t.test(
  "one crash raises no alert; a crash loop raises one continuously until it ends",
  async (t) => {
    const { world, looking: harness, set } = deployService();
    set({ restarts: 1, message: crashed });
    const beganAtMs = world.now;
    t.strictSame([...harness.texts(), ...harness.run(2_000)], [""]);
    const shown = new Set<string>();
    for (let restarts = 2; restarts <= 5; restarts += 1) {
      set({ restarts, phase: "starting" });
      for (const ids of harness.run(1_000)) shown.add(ids);
      set({ phase: "running" });
      for (const ids of harness.run(3_000)) shown.add(ids);
    }
    t.strictSame([...shown], ["service/shop/web:crash_loop"]);
    t.match(harness.alerts()[0], {
      cause: '1 of 3 tasks keeps exiting with code 3, after printing "No db. Bye".',
      sinceMs: beganAtMs,
    });
    t.equal(
      new AlertEvaluator().evaluate(harness.inputs).alerts[0]?.sinceMs,
      beganAtMs,
      "anywhere",
    );
    const [first] = world.running();
    if (first !== undefined) world.fail(first.id, crashed);
    t.strictSame(
      harness.run(8_000),
      ["service/shop/web:crash_loop"],
      "the alert survives a task replacement",
    );
    t.equal(new AlertEvaluator().evaluate(harness.inputs).alerts[0]?.sinceMs, beganAtMs);
    t.strictSame(harness.run(10_000), ["service/shop/web:crash_loop", ""]);
  },
);

t.test("a failure in a slot that was scaled away clears", async (t) => {
  const behaviourOf = (_: string, { slot }: Task) => (slot === 1 ? "serves" : "fails");
  const { world, looking: harness } = deployService({}, { behaviourOf });
  t.equal(harness.alerts()[0]?.tasks, 2);
  world.scale(1);
  t.equal(harness.run(3_000).at(-1), "");
  t.ok(world.tasks().length > 1, "its tasks are still in the state");
});

t.test("crashes an hour apart are no crash loop, but two minutes apart they are", async (t) => {
  const { world, looking: harness, set } = deployService();
  const crashAfter = (ms: number, restarts: number) => {
    world.advance(ms);
    harness.alerts();
    set({ restarts, message: crashed });
    return harness.alerts().map(({ reason }) => reason);
  };
  t.strictSame(
    [crashAfter(0, 1), crashAfter(3_600_000, 2), crashAfter(3_600_000, 3)],
    [[], [], []],
  );
  t.strictSame([crashAfter(120_000, 4), crashAfter(120_000, 5)], [[], ["crash_loop"]]);
  world.advance(119_000);
  t.equal(harness.alerts().length, 1, "the alert stays between crashes");
});

t.test("a single OOM kill is a warning for ten minutes", async (t) => {
  const {
    world,
    looking: harness,
    set,
  } = deployService({ template: template({ limits: { memoryBytes: GiB } }) });
  const message =
    "The container was killed because it used more memory than its limit (exit code 137).";
  set({ restarts: 1, message });
  t.match(harness.alerts()[0], {
    severity: "warning",
    cause: "1 of 3 tasks was killed for exceeding the memory limit of 1 GiB.",
  });
  world.advance(600_000);
  t.strictSame(harness.texts(), []);
});

t.test("start_slow is raised only after five minutes", async (t) => {
  const { world, looking: harness } = deployService(replicas(1), {
    startMs: { min: 400_000, max: 400_001 },
  });
  t.strictSame(harness.texts(), []);
  world.advance(300_000);
  t.match(harness.alerts()[0]?.cause, /^Its task has not started: n\d is still fetching the image/);
  world.advance(100_000);
  t.strictSame(harness.texts(), []);
});

t.test("a fenced task that waits for a quorum does not raise start_slow", async (t) => {
  const {
    world,
    looking: harness,
    set,
  } = deployService({
    ...replicas(1),
    failover: { afterMs: 40_000, isFenced: true },
  });
  world.advance(600_000);
  set({ phase: "preparing", sinceMs: world.now - 400_000 });
  t.match(harness.texts().join(), "fetching the image");
  const log = { ...leaderStatus, leader: undefined, hasQuorum: false };
  harness.inputOverrides = { log, leaderlessSinceMs: world.now };
  t.notMatch(harness.texts().join(), "fetching the image");
});

t.test("an update whose image cannot be prefetched raises an alert", async (t) => {
  const message = "The image web:2 is not on this machine and cannot be pulled: manifest unknown.";
  const update = { ...serviceSpec().update, order: "stop-first" } as const;
  const imageOf = () => ({ isThere: false, failures: 1, message });
  const { world, looking: harness } = deployService({ update }, { imageOf });
  world.put({ update, template: template({ image: "web:2" }) });
  harness.run(1_000);
  t.strictSame(harness.texts(), [
    [
      "The update to revision 2 cannot start on n1: the image web:2 cannot be pulled: manifest unknown.",
      "Correct the image name and redeploy.",
      "skein why shop/web",
      "skein rollback shop/web",
    ],
  ]);
  world.submit({ kind: "roll_back_service", service: web, nowMs: world.now });
  t.strictSame(harness.texts(), []);
});

t.test("no rollback is suggested to a revision that failed the same way", async (t) => {
  const { world, looking: harness, set } = deployService(replicas(1));
  world.put({ ...replicas(1), template: template({ image: "web:2" }) });
  harness.run(60_000);
  set({ restarts: 3, message: crashed });
  const suggestsRollback = (before: TaskFailure | undefined) => {
    const { alerts } = new AlertEvaluator().evaluate({
      ...harness.inputs,
      findPastFailure: () => before,
    });
    return alerts[0]?.actions.some(({ kind }) => kind === "rollback");
  };
  t.strictSame(
    [suggestsRollback(undefined), suggestsRollback(parseLegacyFailure(crashed))],
    [true, false],
  );
});

t.test("a lost quorum raises one alert for all voters, and an election none", async (t) => {
  const { world, looking: harness } = deployService(replicas(0));
  const log = { ...leaderStatus, leader: undefined, hasQuorum: false };
  harness.inputOverrides = { log, leaderlessSinceMs: world.now };
  t.strictSame(harness.run(9_000), [""]);
  harness.run(1_000);
  t.match(harness.alerts()[0]?.cause, /^There is no leader, although 3 of 3 voters respond/);
  harness.inputOverrides = { log, leaderlessSinceMs: world.now };
  for (const name of ["n2", "n3"]) world.setMember(name, "failed");
  t.strictSame(
    harness.alerts().map(({ id }) => id),
    ["cluster:no_quorum"],
  );
  const suggestions = () => harness.alerts()[0]?.actions.map(({ label }) => label);
  t.strictSame(suggestions(), ["Diagnose", "Recover"]);
  for (const name of ["n2", "n3"]) world.setMember(name, "failed", { isGone: true });
  t.strictSame(
    suggestions(),
    ["Diagnose", "Start on n2", "Recover"],
    "only as many starts as the quorum needs",
  );
  world.setMember("n2", "alive");
  t.match(harness.alerts()[0], { cause: /^2 of 3 voters respond again/, remedy: /few seconds/ });
  harness.run(10_000);
  t.match(harness.alerts()[0], { cause: /^There is no leader/, remedy: /^Check the network/ });
  harness.inputOverrides = {
    log,
    nowMs: world.now - 3_600_000,
    leaderlessSinceMs: world.now - 3_700_000,
  };
  t.match(harness.alerts()[0]?.cause, /^There is no leader/, "also after the clock was set back");
  harness.inputOverrides = {
    ...harness.inputOverrides,
    warnings: linkWarnings(world.state, [nodeId("n2")]),
  };
  t.match(harness.alerts()[0], {
    cause: /^n1 has a broken link/,
    remedy: /a node other than n1/,
  });
});

t.test("node_lost gets a new start time if the node returned between evaluations", async (t) => {
  const { world, looking: harness } = deployService(replicas(0));
  const since = () => harness.alerts().find(({ reason }) => reason === "node_lost")?.sinceMs ?? 0;
  world.setMember("n3", "failed");
  const first = since();
  world.setMember("n3", "alive");
  world.advance(30_000);
  world.setMember("n3", "failed");
  t.equal(since() - first, 30_000);
});

t.test("each rolled-back update gets its own start time", async (t) => {
  const behaviourOf = (image: string) => (image.startsWith("bad") ? "fails" : "serves");
  const { world, looking: harness } = deployService(replicas(1), { behaviourOf });
  const update = { ...serviceSpec().update, failureAction: "rollback" } as const;
  for (const image of ["bad:1", "bad:2"]) {
    const fromMs = world.now;
    world.put({ ...replicas(1), template: template({ image }), update });
    world.run(30_000);
    const alert = harness.alerts().find(({ reason }) => reason === "update_rolled_back");
    t.ok((alert?.sinceMs ?? 0) >= fromMs, image);
  }
});

t.test("a rolled-back restart is not blamed on a change", async (t) => {
  const update = { ...serviceSpec().update, failureAction: "rollback" } as const;
  const { world, looking: harness } = deployService(
    { ...replicas(1), update },
    { behaviourOf: (_, { revision }) => (revision === 2 ? "fails" : "serves") },
  );
  world.submit({ kind: "steer_service", service: web, action: "restart", nowMs: world.now });
  world.run(30_000);
  matchWhole(t, harness.alerts(), [
    { cause: /^The restart was rolled back/, remedy: /^Fix what prevents/ },
  ]);
});

t.test("a fault that survives a restart raises one alert", async (t) => {
  const { world, looking: harness } = deployService({}, { behaviourOf: () => "dies" });
  harness.run(60_000);
  world.submit({ kind: "steer_service", service: web, action: "restart", nowMs: world.now });
  harness.run(60_000);
  for (const { id } of world.running()) {
    world.setStatus(id, { phase: "running", health: "unhealthy", message: "No db." });
  }
  matchWhole(t, harness.alerts(), [
    { reason: "update_failed", tasks: 3, cause: /^The restart is paused: all 3 tasks .*db/ },
  ]);
});

t.test("without a quorum, tasks on unreachable nodes are not reported as pending", async (t) => {
  const { world, looking: harness } = deployService({ ...replicas(1), ...pinnedTo("n3") });
  const log = { ...leaderStatus, leader: undefined, hasQuorum: false };
  harness.inputOverrides = { log, leaderlessSinceMs: world.now };
  for (const name of ["n2", "n3"]) world.setMember(name, "failed");
  t.equal(harness.run(120_000).at(-1), "cluster:no_quorum");
});

t.test("no_quorum names services that are fenced or only on unreachable nodes", async (t) => {
  const causeWith = (spec: Parameters<typeof deployService>[0]) => {
    const { world, looking: harness } = deployService(spec);
    const log = { ...leaderStatus, leader: undefined, hasQuorum: false };
    harness.inputOverrides = { log, leaderlessSinceMs: world.now };
    for (const name of ["n2", "n3"]) world.setMember(name, "failed");
    return harness.alerts()[0]?.cause;
  };
  t.match(
    causeWith({ ...replicas(1), ...pinnedTo("n3") }),
    /are blocked, and shop\/web has no task on a reachable node\.$/,
  );
  t.match(
    causeWith({ ...replicas(3), failover: { afterMs: 40_000, isFenced: true } }),
    /are blocked, and shop\/web is fenced and stops here\.$/,
  );
  for (const count of [0, 3]) t.match(causeWith(replicas(count)), /changes are blocked\.$/);
});

t.test("a lost leader raises node_lost during the election", async (t) => {
  const { world, looking: harness } = deployService(replicas(0));
  world.setMember("n2", "failed");
  harness.inputOverrides = {
    log: { ...leaderStatus, hasQuorum: false },
    leaderlessSinceMs: world.now,
  };
  t.strictSame(harness.run(1_000), ["node/n2:node_lost"]);
});

t.test("a task pinned to a node with an unresponsive engine raises no_place", async (t) => {
  const { world, looking: harness } = deployService({ ...replicas(1), ...pinnedTo("n3") });
  world.silenceEngine("n3");
  t.strictSame(harness.run(15_000), [
    "node/n3:engine_silent",
    "node/n3:engine_silent,service/shop/web:no_place",
  ]);
});

t.test("a node warning keeps its id and start time when its numbers change", async (t) => {
  const { world, looking: harness } = deployService(replicas(0));
  harness.reportOverrides.set("n2", { warnings: clockWarnings(45_000) });
  const [first] = harness.alerts();
  world.advance(3_600_000);
  harness.reportOverrides.set("n2", { warnings: clockWarnings(3 * 3_600_000) });
  const [later] = harness.alerts();
  t.match(later, {
    id: first?.id,
    sinceMs: first?.sinceMs,
    cause: /^The clock of n2 is 3 h ahead/,
    remedy: "Synchronize it with NTP.",
  });
  harness.inputOverrides = { self: nodeId("n2"), warnings: clockWarnings(3 * 3_600_000) };
  t.strictSame(harness.alerts(), [later], "the node itself reports the same alert");
  harness.inputOverrides = {};
  world.setMember("n2", "failed");
  t.strictSame(
    harness.alerts().map(({ reason }) => reason),
    ["node_lost"],
    "the warning is dropped once the node is unreachable",
  );
});
