import t from "tap";
import { historyView } from "../../../src/api/views/history-view.ts";
import { serviceKey, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { type Command, emptyClusterState } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { endRelease, webAfter } from "./states.ts";

const web = serviceKey("shop", "web");

function put(image: string): Command {
  return {
    kind: "put_services",
    specs: [serviceSpec({ template: template({ image }) })],
    nowMs: 5,
  };
}

function rollBack(revision?: number): Command {
  const chosen = revision === undefined ? {} : { revision };
  return { kind: "roll_back_service", service: web, ...chosen, nowMs: 9 };
}

const failure = updateTasks({ rollouts: [{ service: web, state: "rolled_back" }] });

t.test("a rollback restores the previous template as a new revision", async (t) => {
  const service = webAfter(put("web:1"), put("web:2"), rollBack());
  t.equal(service.revision, 3);
  t.equal(service.spec.template.image, "web:1");
  matchWhole(t, service.revisions, [
    { revision: 1, cause: "submitted", atMs: 5 },
    { revision: 2, cause: "submitted" },
    { revision: 3, cause: "rollback", source: 1, atMs: 9 },
  ]);
});

t.test("two rollbacks return to the starting template", async (t) => {
  const service = webAfter(put("web:1"), put("web:2"), rollBack(), rollBack());
  t.equal(service.spec.template.image, "web:2");
});

t.test("a rollback skips a revision that was rolled back automatically", async (t) => {
  const commands = [put("web:1"), put("web:2"), put("web:bad"), failure];
  t.equal(webAfter(...commands).spec.template.image, "web:2");
  t.equal(webAfter(...commands, rollBack()).spec.template.image, "web:1");
  t.equal(webAfter(...commands, rollBack(3)).spec.template.image, "web:bad", "unless it is named");
});

t.test("a rollback skips a revision that never had a task", async (t) => {
  const restart: Command = { kind: "steer_service", service: web, action: "restart", nowMs: 7 };
  const imageAfter = (...more: readonly Command[]) => {
    const held = [put("web:1"), updateTasks({ create: [task()] }), put("web:held")];
    const state = applyAll([...held, ...more], clusterOf("n1"));
    return state.services.get(web)?.spec.template.image;
  };
  t.equal(imageAfter(put("web:bad"), failure), "web:1");
  t.equal(imageAfter(put("web:3"), rollBack()), "web:1");
  t.equal(imageAfter(restart, put("web:3"), rollBack()), "web:1");
  t.equal(imageAfter(rollBack(), put("web:bad"), failure), "web:1");
  t.equal(imageAfter(put("web:3"), rollBack(2)), "web:held", "unless it is named");
  const started = updateTasks({ create: [task({ id: taskId("t2"), revision: 2 })] });
  t.equal(
    imageAfter(started, put("web:3"), rollBack()),
    "web:held",
    "a started revision is not skipped",
  );
});

t.test("a rollback skips a job revision that never ran", async (t) => {
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const job = (image: string): Command => ({
    kind: "put_services",
    specs: [serviceSpec({ mode, template: template({ image }) })],
    nowMs: 1,
  });
  const { outcome } = apply(applyAll([job("bad"), job("good")], clusterOf("n1")), 9, rollBack());
  t.match(outcome, { kind: "rejected", message: /^Nothing to roll back to/ });
});

t.test("a first deployment that only waited is marked as never run", async (t) => {
  const dependsOn = [
    { service: "db", condition: "started", isRequired: true, restart: false } as const,
  ];
  const waiting = (image: string): Command => ({
    kind: "put_services",
    specs: [serviceSpec({ dependsOn, template: template({ image }) })],
    nowMs: 1,
  });
  const control = (action: "stop" | "start"): Command => ({
    kind: "steer_service",
    service: web,
    action,
    nowMs: 7,
  });
  const neverRan = (...commands: readonly Command[]) =>
    applyAll([waiting("web:1"), ...commands, waiting("web:3")], clusterOf("n1"))
      .services.get(web)
      ?.revisions?.flatMap(({ revision, hasNotRun }) => (hasNotRun ? revision : []));
  t.strictSame(neverRan(waiting("web:2")), [1, 2]);
  t.strictSame(neverRan(updateTasks({ create: [task()] })), []);
  t.strictSame(neverRan(control("stop")), [], "a stopped service's tasks may have been deleted");
  t.strictSame(neverRan(control("stop"), control("start")), []);
});

t.test(
  "history describes a pruned revision whose template survives under a newer number",
  async (t) => {
    const service = webAfter(put("web:1"), put("web:2"), rollBack());
    const templates = new Map([...service.templates].filter(([revision]) => revision !== 1));
    matchWhole(t, historyView(emptyClusterState, { ...service, templates }), [
      { revision: 3, source: 1 },
      { revision: 2, changes: ["image web:1 -> web:2"] },
      { revision: 1, image: "web:1", status: "forgotten" },
    ]);
  },
);

t.test("an automatic rollback skips a revision that was paused for failures", async (t) => {
  const paused = updateTasks({ rollouts: [{ service: web, state: "paused" }] });
  const resumed: Command = { kind: "steer_rollout", service: web, action: "resume", nowMs: 7 };
  const commands = [put("web:1"), put("web:bad"), paused];
  t.equal(webAfter(...commands, put("web:worse"), failure).spec.template.image, "web:1");
  const afterResume = webAfter(...commands, resumed, put("web:worse"), failure);
  t.equal(afterResume.spec.template.image, "web:bad", "unless a user resumed it");
  t.match(webAfter(put("web:bad"), paused, put("web:worse"), failure), {
    spec: { template: { image: "web:worse" } },
    rollout: "paused",
    pauseCause: "failed",
  });
});

t.test("a rollback can target any retained revision", async (t) => {
  const service = webAfter(put("web:1"), put("web:2"), put("web:3"), rollBack(1));
  t.equal(service.spec.template.image, "web:1");
});

t.test("a rollback without a valid target is rejected", async (t) => {
  const refusals: readonly (readonly [readonly Command[], Command, object])[] = [
    [[], rollBack(), { code: "not_found", message: "Service shop/web not found. See: skein ls" }],
    [[put("web:1")], rollBack(), { code: "not_found", message: /no earlier revision/ }],
    [[put("web:1"), put("web:2")], rollBack(7), { code: "not_found", message: /no revision 7/ }],
    [[put("web:1"), put("web:2")], rollBack(2), { code: "conflict" }],
  ];
  for (const [before, command, outcome] of refusals) {
    const state = applyAll(before, clusterOf("n1"));
    t.match(apply(state, state.index + 1, command).outcome, { kind: "rejected", ...outcome });
  }
});

t.test("revision records and templates are bounded", async (t) => {
  const images = Array.from({ length: 40 }, (_, i) => put(`web:${i}`));
  const service = webAfter(...images, endRelease);
  t.equal(service.revisions?.length, 20);
  t.strictSame([...service.templates.keys()], [35, 36, 37, 38, 39, 40]);
});

t.test("failed and duplicate revisions evict no rollback target", async (t) => {
  const good = ["web:1", "web:2", "web:3", "web:4", "web:5", "web:6"].map(put);
  const bad = Array.from({ length: 12 }, (_, i) => [put(`web:bad${i % 2}`), failure]).flat();
  const service = webAfter(...good, ...bad);
  t.equal(service.revision, 30);
  t.strictSame([...service.templates.keys()], [1, 2, 3, 4, 5, 26, 27, 28, 29, 30]);
  t.equal(webAfter(...good, ...bad, rollBack()).spec.template.image, "web:5");
  t.equal(webAfter(...good, ...bad, rollBack(1)).spec.template.image, "web:1");
});
