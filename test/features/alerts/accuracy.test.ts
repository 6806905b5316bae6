import t from "tap";
import { AlertEvaluator } from "../../../src/features/alerts/index.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { nodeWarning } from "../../../src/model/reasons/warning.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { encodeCommand } from "../../../src/model/state/index.ts";
import {
  skippedEntryWarningMs,
  watchSkippedEntries,
} from "../../../src/node/consensus/skipped-entry-watch.ts";
import { DuplicateNodeTracker } from "../../../src/node/identity/duplicate-warning.ts";
import { explainService, suggestPlacementRemedy } from "../../../src/scheduler/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { createStore, serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "./alert-harness.ts";

/** Alerts must be accurate, free of duplicates, and suggest only actions that can work. */

const GiB = 2 ** 30;

function cluster(options: FakeClusterOptions = {}) {
  const world = new FakeCluster(["n1", "n2", "n3"], options);
  const harness = new AlertHarness(world);
  const deploy = (spec: Partial<ServiceSpec>, forMs = 10_000) => {
    world.put(spec);
    harness.run(forMs);
  };
  return { world, looking: harness, deploy };
}

const replicas = (count: number) => ({ mode: { kind: "replicated", replicas: count } }) as const;
const version = (image: string, reservations: object = {}) => ({
  template: template({ image, reservations }),
});
const pinnedTo = (name: string) => ({
  placement: { constraints: [{ key: "node.hostname", operator: "==", value: name } as const] },
});

t.test("a slot that has failed and is now unschedulable is counted once", async (t) => {
  const { world, looking: harness, deploy } = cluster({ behaviourOf: () => "fails" });
  deploy(version("web:1", { cpuMillis: 3_000 }));
  world.drain("n3");
  const counts = new Set<string>();
  world.run(60_000, () => {
    const alerts = harness.alerts().filter(({ object }) => object === "service/shop/web");
    const tasks = alerts.reduce((sum, each) => sum + each.tasks, 0);
    if (alerts.some(({ reason }) => reason === "no_place")) counts.add(`${tasks} of 3`);
  });
  t.strictSame([...counts], ["3 of 3"]);
});

t.test("a rollback is suggested only if its revision can be scheduled", async (t) => {
  const behaviourOf = (image: string) => (image === "web:bad" ? "fails" : "serves");
  const suggestsRollback = (first: Partial<ServiceSpec>, second: Partial<ServiceSpec>) => {
    const { world, looking: harness, deploy } = cluster({ behaviourOf });
    deploy({ name: "other", ...version("other:1", { cpuMillis: 2_000 }) });
    deploy({ ...replicas(0), ...first });
    deploy(second);
    t.equal(world.state.services.get(web)?.revision, 2);
    const alerts = harness.alerts();
    t.not(alerts.length, 0);
    return alerts.some(({ actions }) => actions.some(({ kind }) => kind === "rollback"));
  };
  const withCpu = (cpuMillis: number, image = "web:1") => version(image, { cpuMillis });
  t.equal(suggestsRollback(withCpu(9_000), withCpu(8_000)), false, "too large for any node");
  t.equal(
    suggestsRollback(withCpu(3_000), withCpu(1_000, "web:bad")),
    false,
    "too large beside the other service",
  );
  t.equal(
    suggestsRollback(withCpu(1), { ...withCpu(2), ...pinnedTo("n9") }),
    true,
    "a rollback restores the constraints",
  );
  t.equal(suggestsRollback(withCpu(2_000), withCpu(8_000)), true);
  t.equal(
    suggestsRollback(withCpu(2_000), withCpu(2_000, "web:bad")),
    true,
    "fits once its own tasks are replaced",
  );
});

t.test("a rollback that also fails is reported as such, and can be resumed", async (t) => {
  let isBroken = false;
  const {
    world,
    looking: harness,
    deploy,
  } = cluster({
    behaviourOf: () => (isBroken ? "fails" : "serves"),
  });
  const update = {
    ...serviceSpec().update,
    order: "stop-first",
    failureAction: "rollback",
  } as const;
  deploy({ ...replicas(1), update, ...version("web:1") }, 60_000);
  isBroken = true;
  deploy({ ...replicas(1), update, ...version("web:2") }, 30_000);
  const failed = "The update to revision 2 failed, and so did the rollback to revision 1";
  t.strictSame(harness.texts(), [
    [
      `${failed}: its new task cannot start: exited with code 1.`,
      "The previous revision fails too: look for a cause outside the service, such as its data or its dependencies.",
      "skein why shop/web",
    ],
  ]);
  isBroken = false;
  harness.run(120_000);
  const [alert] = harness.alerts();
  t.match(alert, {
    severity: "warning",
    cause: failed,
    remedy: /^No task is failing now: finish/,
  });
  t.match(alert?.actions.at(-1), { kind: "resume_rollout", label: "Finish rollback" });
  world.submit({ kind: "steer_rollout", service: web, action: "resume", nowMs: world.now });
  t.strictSame(harness.run(10_000), [""]);
});

t.test("alerts and skein why name the same node for freeing capacity", async (t) => {
  const named = (prepare: (world: FakeCluster) => void) => {
    const { world, looking: harness, deploy } = cluster();
    // Real ids are random, so their order must differ from that of the names.
    const nodes = [...world.state.nodes].map(
      ([id, node], i) => [id, { ...node, name: `m${3 - i}` }] as const,
    );
    world.state = { ...world.state, nodes: new Map(nodes) };
    deploy({ ...replicas(3), ...version("web:1", { cpuMillis: 2_500, memoryBytes: 5 * GiB }) });
    prepare(world);
    world.scale(4);
    harness.run(6_000);
    const { state, observations, now } = world;
    const [pending] = explainService({ state, observations, now }, web)?.pending ?? [];
    const texts = [harness.alerts()[0]?.remedy ?? "", suggestPlacementRemedy(pending?.nodes ?? [])];
    return texts.map((text) => /^free(?:ing)? (.*? on m\d)/i.exec(text)?.[1]);
  };
  t.strictSame(
    named(() => undefined),
    ["1 CPU on m1", "1 CPU on m1"],
    "on a tie",
  );
  t.strictSame(
    named((world) => world.setCapacity("n3", { cpuMillis: 8_000, memoryBytes: 5 * GiB })),
    ["1 CPU on m2", "1 CPU on m2"],
    "when one node lacks memory and the others CPU",
  );
});

t.test("causes use the singular for one task and the plural for several", async (t) => {
  const causeOf = (spec: Partial<ServiceSpec>) => {
    const { world, looking: harness, deploy } = cluster();
    world.drain("n3");
    deploy(spec);
    return harness.alerts()[0]?.cause;
  };
  t.strictSame(
    [
      causeOf({ ...replicas(2), ...pinnedTo("n3") }),
      causeOf({ ...replicas(1), ...version("web:1", { cpuMillis: 9_000 }) }),
    ],
    [
      "Both tasks are pending: only n3, which is drained, could run them.",
      "Its task is pending: it reserves 9 CPUs, and the largest node eligible for it has 4 CPUs.",
    ],
  );
});

t.test("node_copied clears ten minutes after the copy last started", async (t) => {
  const { looking: harness } = cluster();
  const clock = new VirtualClock();
  const duplicates = new DuplicateNodeTracker(clock, new Cell(harness.inputs.state));
  duplicates.record({ directory: "/var/lib/skein", host: "spare" });
  harness.reportOverrides.set("n2", { warnings: duplicates.warnings() });
  t.equal(harness.alerts()[0]?.reason, "node_copied");
  t.strictSame(harness.texts(), [
    [
      "A copy of n2's data directory was started in the last ten minutes: /var/lib/skein on spare; it refused to run.",
      "Delete the copy, or make its host another node with `skein node rejoin`.",
      "skein doctor",
    ],
  ]);
  await clock.advance(600_001);
  harness.reportOverrides.set("n2", { warnings: duplicates.warnings() });
  t.strictSame(harness.texts(), []);
});

t.test("a node that stands back is node_stale, and not merely lost", async (t) => {
  const { world, looking: harness } = cluster();
  harness.reportOverrides.set("n1", { stalePeers: [nodeId("n2")] });
  t.strictSame(harness.texts(), [], "while the node is alive, it was a clone");
  harness.reportOverrides.delete("n1");
  world.setMember("n2", "failed");
  harness.record(5);
  const reasons = () => harness.alerts().map(({ reason }) => reason);
  t.strictSame(reasons(), ["node_lost"]);
  harness.reportOverrides.set("n1", { stalePeers: [nodeId("n2")] });
  harness.run(1_000);
  t.strictSame(reasons(), ["node_stale"]);
  t.match(harness.texts()[0]?.join(" "), /^n2 stands back.*VM snapshot.*skein node rejoin/);
});

t.test("an entry that a node cannot decode is logged, and is an alert for an hour", async (t) => {
  const { looking: harness } = cluster();
  const clock = new VirtualClock();
  const store = createStore();
  const errors: unknown[] = [];
  const logger = { ...silentLogger, error: (fields: unknown) => errors.push(fields) };
  store.apply({ index: 1, data: Uint8Array.of(0xc1, 0xc1) });
  using watch = watchSkippedEntries({ store, clock, logger });
  matchWhole(t, errors, [{ index: 1, problem: "it is not MessagePack" }], "logs what was replayed");

  store.apply({ index: 2, data: encodeCommand({ kind: "of_a_later_release" } as never) });
  t.match(errors[1], { index: 2, count: 2, problem: /^kind: / });
  harness.reportOverrides.set("n2", { warnings: watch.warnings() });
  t.equal(harness.alerts()[0]?.reason, "entry_skipped");
  t.strictSame(harness.texts(), [
    [
      "Entry 2 of the Raft log cannot be decoded on n2, so its change is missing there.",
      "If all nodes report this entry, none has applied it: repeat the change. Otherwise remove n2, and join it again with the version that the others run.",
      "skein doctor",
    ],
  ]);
  await clock.advance(skippedEntryWarningMs);
  harness.reportOverrides.set("n2", { warnings: watch.warnings() });
  t.strictSame(harness.texts(), [], "ends after an hour");

  store.apply({ index: 3, data: Uint8Array.of(0xc1, 0xc1) });
  t.equal(watch.warnings().length, 1, "another entry raises it again");
  store.restore(store.snapshot(), 4);
  t.strictSame(watch.warnings(), [], "ends when a snapshot replaces the state");
});

t.test("issuer_differs clears when all daemons have the same issuer", async (t) => {
  const { world, looking: harness } = cluster();
  const https = { issuer: "local", hosts: new Map() };
  const alertsFor = (issuer: string) => {
    harness.reportOverrides.set("n1", { httpsPort: 443, issuer: "local" });
    harness.reportOverrides.set("n2", { httpsPort: 443, issuer });
    const state = { ...world.state, https };
    const { alerts } = new AlertEvaluator().evaluate({ ...harness.inputs, state });
    return alerts.map(({ id, cause, remedy }) => [id, cause, remedy]);
  };
  t.strictSame(alertsFor("https://ca.test/directory"), [
    [
      "cluster:issuer_differs",
      "The cluster's issuer is local, but a different one is configured on n2.",
      "Remove --issuer from those daemons, or give them the same one.",
    ],
  ]);
  t.strictSame(alertsFor("local"), []);
});

t.test(
  "periodic evaluation raises no_place when the leader reports it, or one evaluation later",
  async (t) => {
    const countAlerts = (isReportedByLeader: boolean) => {
      const { world, looking: harness } = cluster();
      const evaluator = new AlertEvaluator();
      const evaluate = () => evaluator.evaluate(harness.inputs, { isPeriodic: true }).alerts.length;
      world.put(version("web:1", { cpuMillis: 9_000 }));
      if (isReportedByLeader) world.plan();
      return [evaluate(), evaluate()];
    };
    t.strictSame(
      [countAlerts(true), countAlerts(false)],
      [
        [1, 1],
        [0, 1],
      ],
    );
  },
);

t.test("no_place stays raised while unrelated tasks stop", async (t) => {
  const setUp = (reservations: object) => {
    const { world, looking: harness, deploy } = cluster();
    const other = { name: "other", ...version("other:1", reservations) };
    const big = { ...replicas(4), ...version("web:1", { cpuMillis: 2_500 }) };
    deploy(other);
    const stopOther = () => world.put({ ...other, ...replicas(0) });
    return { looking: harness, stopOther, placeBig: () => world.put(big) };
  };
  const alertId = "service/shop/web:no_place";

  const before = setUp({ cpuMillis: 100 });
  before.placeBig();
  t.equal(before.looking.run(2_000).at(-1), alertId);
  before.stopOther();
  t.strictSame(before.looking.run(10_000), [alertId], "an active alert stays");

  const atOnce = setUp({});
  atOnce.stopOther();
  atOnce.placeBig();
  t.strictSame(
    atOnce.looking.run(10_000),
    [alertId],
    "stopping tasks without reservations do not delay it",
  );
});

t.test("each warning about blocked ports has its own alert", async (t) => {
  const { looking } = cluster();
  const warnings = [7946, 8080].map((port) =>
    nodeWarning("port_blocked", `ufw blocks ${port}`, { command: `ufw allow ${port}` }),
  );
  looking.reportOverrides.set("n2", { warnings });
  looking.run(10_000);
  t.equal(looking.alerts().length, 2);
});
