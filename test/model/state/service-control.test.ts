import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { webAfter } from "./states.ts";

const web = serviceKey("shop", "web");
const put: Command = { kind: "put_services", specs: [serviceSpec()], nowMs: 5 };

function control(action: "restart" | "stop" | "start"): Command {
  return { kind: "steer_service", service: web, action, nowMs: 9 };
}

t.test("a restart creates an identical revision, which redeploying does not undo", (t) => {
  const service = webAfter(put, control("restart"));
  t.match(service, { revision: 2, restartedAtRevision: 2, rollout: "normal", updatedAtMs: 9 });
  t.match(service.revisions?.at(-1), { revision: 2, cause: "restart" });
  t.strictSame(service.spec, serviceSpec());
  t.equal(webAfter(put, control("restart"), put).revision, 2, "nothing to do");
  t.end();
});

t.test("a changed spec after a restart is a normal update", (t) => {
  const next = serviceSpec({ template: template({ image: "web:2" }) });
  const updated: Command = { kind: "put_services", specs: [next], nowMs: 10 };
  const service = webAfter(put, control("restart"), updated);
  t.match(service, { revision: 3, spec: { template: { image: "web:2" } } });
  t.notOk("restartedAtRevision" in service);
  t.end();
});

t.test("only a rollout in progress can be paused", (t) => {
  const pause: Command = { kind: "steer_rollout", service: web, action: "pause", nowMs: 9 };
  const running = applyAll([put, updateTasks({ create: [task()] })], clusterOf("n1"));
  t.match(apply(running, 9, pause).outcome, { code: "conflict", message: /No rollout/ });
  t.match(apply(applyAll([control("restart")], running), 9, pause).outcome, { kind: "accepted" });
  t.end();
});

t.test("a stopped service stays stopped until it is started, scaled or deployed", (t) => {
  t.equal(webAfter(put, control("stop")).spec.isStopped, true);
  const scale: Command = { kind: "scale_service", service: web, replicas: 5, nowMs: 10 };
  for (const command of [control("start"), put, scale]) {
    const service = webAfter(put, control("stop"), command);
    t.notOk(service.spec.isStopped, command.kind);
    t.equal(service.revision, 1, "the revision is unchanged");
  }
  const stopped = webAfter(put, control("stop"));
  t.equal(
    webAfter(put, control("stop"), control("stop")).version,
    stopped.version,
    "stop is idempotent",
  );
  t.end();
});

t.test("an invalid action is rejected with the command to use instead", (t) => {
  const job = serviceSpec({
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
  });
  const putJob: Command = { kind: "put_services", specs: [job], nowMs: 5 };
  const cases = [
    { before: [], action: "stop", message: /^Service .* not found/ },
    { before: [putJob], action: "restart", message: /is a job.*skein job run \S+$/ },
    { before: [putJob], action: "stop", message: /is a job.*runs to completion.*skein rm \S+$/ },
    { before: [put, control("stop")], action: "restart", message: /is stopped.*skein start/ },
  ] as const;
  for (const { before, action, message } of cases) {
    const state = applyAll(before, clusterOf("n1"));
    const { outcome } = apply(state, state.index + 1, control(action));
    t.match(outcome, { kind: "rejected", message });
  }
  t.end();
});
