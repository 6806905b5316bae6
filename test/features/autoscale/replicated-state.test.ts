import t from "tap";
import { simulateLoad } from "../../../src/features/autoscale/index.ts";
import { sampleService } from "../../../src/features/autoscale/sample.ts";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  desiredReplicas,
  type Member,
  noObservations,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import { planRoutes } from "../../../src/proxy/index.ts";
import { plan } from "../../../src/scheduler/plan.ts";
import { applyAll, serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { findProblems, webFile } from "../../compose/parse.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { clusterWith, scaledTo, stepTo, up, web, webIn } from "./services.ts";

const after = (state: ClusterState, ...commands: Command[]) =>
  desiredReplicas(webIn(applyAll(commands, state)));
const outcome = (state: ClusterState, command: Command) =>
  apply(state, state.index + 1, command).outcome;
const scale = (replicas: number): Command => ({
  kind: "scale_service",
  service: web,
  replicas,
  nowMs: 0,
});
const steer = (action: "stop" | "restart"): Command => ({
  kind: "steer_service",
  service: web,
  action,
  nowMs: 0,
});
const update = up({}, { template: template({ image: "web:2" }) });
const fixed = up({}, { autoscale: undefined });
const observed = (status: Partial<TaskStatus> = {}, member: Member["status"] = "alive") => ({
  members: new Map([[nodeId("n1"), { status: member, sinceMs: 0 }]]),
  reports: new Map([
    reportEntry("n1", { tasks: [taskStatus({ network: { tcp: [80], udp: [] }, ...status })] }),
  ]),
});

const planned = (state: ClusterState, observations = observed(), now = 0) =>
  plan({ state, observations, now, newTaskId: () => taskId("t2") }).command;

t.test(
  "a deploy clamps the replica count to its bounds, and an update wakes a sleeping service",
  async (t) => {
    t.equal(after(scaledTo(7), update), 7);
    t.equal(after(scaledTo(7), up({ max: 3 }), up()), 3);
    t.equal(after(scaledTo(7), up({ min: 9 })), 9);
    t.equal(after(scaledTo(7), fixed), 1);
    t.equal(after(clusterWith(fixed, scale(5)), up()), 5);
    t.equal(after(scaledTo(0), up()), 0);
    t.equal(after(scaledTo(0), update), 1);
    t.equal(after(scaledTo(0), steer("restart")), 1);
  },
);

t.test("a stale autoscale command is rejected, and none overrides a user's change", async (t) => {
  const before = scaledTo(3);
  for (const other of [stepTo(4, before), scale(3), update, steer("stop")]) {
    t.match(outcome(applyAll([other], before), stepTo(0, before)), { code: "stale" });
  }
  t.match(outcome(before, stepTo(13, before)), { code: "invalid" });
  t.equal(webIn(scaledTo(4, before)).version, webIn(before).version);
});

t.test("manual scaling must stay within the bounds, and a quota counts the maximum", async (t) => {
  t.equal(after(scaledTo(0), scale(4), up()), 4);
  t.match(outcome(scaledTo(2), scale(13)), {
    message: /between 0 and 12 replicas. To run 13, change/,
  });
  t.match(outcome(scaledTo(2), scale(0)), { message: /skein stop shop.web/ });
  const limited = clusterWith({ kind: "set_quota", namespace: "shop", quota: { tasks: 11 } });
  t.match(outcome(limited, up()), { code: "quota_exceeded" });
});

t.test("a service starts although its dependency is scaled to zero", async (t) => {
  const dependsOn = [
    { service: "web", condition: "healthy", isRequired: true, restart: false } as const,
  ];
  const state = applyAll([up({}, { name: "front", dependsOn })], scaledTo(0));
  t.strictSame(
    planned(state)?.create.map(({ service }) => service),
    ["shop/front"],
  );
});

t.test("a waking service does not wait for its dependencies again", async (t) => {
  const dependsOn = [
    { service: "gone", condition: "started", isRequired: true, restart: false } as const,
  ];
  const fresh = clusterWith(up({}, { dependsOn }));
  t.equal(planned(fresh), undefined);
  t.equal(planned(scaledTo(1, scaledTo(0, fresh)))?.create.length, 1);
});

t.test("a failed update of a sleeping service is rolled back", async (t) => {
  const broken = up(
    {},
    {
      template: template({ image: "web:2" }),
      update: { ...serviceSpec().update, failureAction: "rollback" },
    },
  );
  const state = applyAll([broken, updateTasks({ create: [task({ revision: 2 })] })], scaledTo(0));
  const failed = observed({ phase: "failed" });
  t.strictSame(planned(state, failed)?.releases?.failures[0]?.revert, ["web"]);
  const { releases: _ended, ...later } = state;
  t.equal(planned(later, failed)?.rollouts[0]?.state, "rolled_back", "also outside a release");
  t.strictSame(planned(later, failed, 3_600_000)?.rollouts, [], "but not for a crash much later");
});

t.test("proxies meter and hold requests only for services that need it", async (t) => {
  const metered = (...commands: Command[]) =>
    planRoutes({
      state: clusterWith(...commands),
      observations: noObservations,
      self: nodeId("n1"),
    }).metered;
  t.strictSame(metered(up()), [{ service: web, holdMs: 30_000 }]);
  t.strictSame(metered(up({ min: 1 })), [{ service: web }]);
  t.equal(metered(up({ min: 1, concurrency: undefined, cpuPercent: 50 })), undefined);
  t.equal(metered(up(), steer("stop")), undefined);
  t.equal(metered(fixed), undefined);
});

t.test("the route table marks a service as asleep only if it shares its route", async (t) => {
  const metered = (options: object) => {
    const ingress = [{ host: "shop.test", path: "/", port: 80, options }];
    const state = scaledTo(0, clusterWith(up({}, { ingress })));
    return planRoutes({ state, observations: noObservations, self: nodeId("n1") }).metered;
  };
  t.strictSame(metered({}), [{ service: web, holdMs: 30_000 }]);
  t.strictSame(metered({ weight: 0 }), [{ service: web, holdMs: 30_000, isAsleep: true }]);
});

t.test(
  "a service that could not be woken, or would lose data, does not scale to zero",
  async (t) => {
    const state = scaledTo(1);
    const read = (...args: Parameters<typeof observed>) =>
      sampleService(
        { state, observations: observed(...args), reports: new Map(), atMs: 0 },
        webIn(state),
        [task()],
      );
    t.equal(read().sleepBlocker, undefined);
    t.match(read({ holdsVolumes: true }).sleepBlocker, "anonymous volumes");
    t.match(read({ network: { tcp: [], udp: [] } }).sleepBlocker, "listens on no port");
    t.match(read({}, "left").sleepBlocker, "n1 is down and could not wake it");
    t.ok(read({ health: "starting" }).isUsed);
  },
);

t.test("simulateLoad predicts the leader's decision", async (t) => {
  const simulate = (concurrency: number, cpuMillis = 0, state = scaledTo(3)) =>
    simulateLoad(state, { service: web, concurrency, cpuMillis });
  for (const [load, replicas] of [
    [0, 0],
    [40, 2],
    [65, 3],
    [67, 4],
  ] as const)
    t.match(simulate(load), { replicas });
  t.match(simulate(900), { replicas: 12, reason: /too much for `max: 12`/ });
  const small = template({ reservations: { cpuMillis: 200 }, limits: { cpuMillis: 900 } });
  t.match(simulate(40, 500, clusterWith(up({ cpuPercent: 50 }, { template: small }))), {
    replicas: 5,
  });
  t.match(simulate(0, 500), "does not scale by CPU");
  t.match(simulate(5, 0, clusterWith(fixed)), "does not autoscale");
});

t.test("an invalid x-autoscale is rejected with a remedy", async (t) => {
  const onHost = "ports: [{target: 80, mode: host}]";
  for (const [lines = "", problem] of [
    ["{cpu: 50}", "has no `max`"],
    ["{max: 3}", "no metric to scale by"],
    ["{min: 3, max: 2}", "at least `min`, 3"],
    ["{max: 2, cpu: 0.5}", "such as `50%`"],
    ["{max: 1, window: 20s, cooldown: 5s}", "at least `window`, 20s"],
    ["{min: 0, max: 1, hold: 2m}", "at most 55s"],
    ["{max: 1}\ndeploy: {mode: global}", "cannot be scaled"],
    ["{min: 0, max: 1}\nnetwork_mode: host", "cannot wake"],
    [`{max: 2, concurrency: 5}\n${onHost}`, "scale by `cpu`"],
  ]) {
    t.match(findProblems(webFile(`x-autoscale: ${lines}`)), { length: 1, 0: problem }, lines);
  }
  const pod = `${webFile("x-autoscale: {max: 3}")}\n  side: {image: a, network_mode: "service:web"}`;
  t.equal(findProblems(pod).length, 1, "once for a pod");
});
