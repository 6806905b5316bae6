import t from "tap";
import { z } from "zod";
import { startingHealth } from "../../../src/agent/health/health.ts";
import { describeHook, toHookFailure } from "../../../src/agent/hooks.ts";
import { RuntimeError } from "../../../src/agent/runtime/errors.ts";
import { imageNotFoundError } from "../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { resolveArgv } from "../../../src/agent/runtime/io/process/process-command.ts";
import { toStartFailure } from "../../../src/agent/start-failure.ts";
import {
  describeExit,
  describeRemoval,
  describeUnhealthyStop,
  emptyTaskRecord,
} from "../../../src/agent/task-record.ts";
import { decodeExecFrame, encodeExecFrame } from "../../../src/api/contract/exec/index.ts";
import { createProblem, parseProblem, rejectionError } from "../../../src/api/contract/problem.ts";
import { formatValidationError, quotesInput } from "../../../src/api/contract/validation-errors.ts";
import { tokenError } from "../../../src/api/server/access.ts";
import { redactLogRecord } from "../../../src/api/server/bundle-redaction.ts";
import { diffService } from "../../../src/api/views/changes.ts";
import { describeChanges } from "../../../src/cli/output/format-changes.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { FailureCode, TaskFailure } from "../../../src/model/reasons/schemas.ts";
import { nodeWarning } from "../../../src/model/reasons/warning.ts";
import { apply, applyAuthorized } from "../../../src/model/state/fsm/apply.ts";
import { decodeReport, encodeReport, type TaskStatus } from "../../../src/model/state/index.ts";
import { clockWarnings } from "../../../src/node/report/clock-warning.ts";
import { linkWarnings } from "../../../src/node/report/link-warning.ts";
import { template } from "../../builders.ts";
import { AlertHarness } from "../../features/alerts/alert-harness.ts";
import { FakeCluster, web } from "../../scheduler/fake-cluster.ts";
import { reportEntry } from "../state/reports.ts";

function exited(state: object): TaskFailure {
  const defaults = {
    kind: "exited",
    exitCode: 1,
    isOomKilled: false,
    error: "",
    finishedAtMs: 0,
    lastOutput: "Bye",
  } as const;
  return describeExit(emptyTaskRecord, { name: "", role: "main" }, { ...defaults, ...state })
    .failure;
}

const hook = describeHook("post_start", 0, { command: ["migrate"], environment: {} });

/** Failures as the agent and the runtimes produce them, each with the alert that it raises. */
const cases: readonly (readonly [TaskFailure, alert: string])[] = [
  [exited({}), "crash_loop"],
  [exited({ exitCode: 137 }), "crash_loop"],
  [exited({ exitCode: 137, isOomKilled: true }), "out_of_memory"],
  [describeRemoval(emptyTaskRecord, "", 0).failure, "crash_loop"],
  [describeUnhealthyStop("", { ...startingHealth, message: "No answer." }).failure, "unhealthy"],
  [
    toHookFailure(hook, new Error("No."), "Its post_start hook 1 (migrate) failed: No."),
    "unhealthy",
  ],
  [toStartFailure(imageNotFoundError("web:1", "manifest unknown", undefined)), "image_unavailable"],
  [toStartFailure(new Error("mkdir /a: no space left on device")), "start_failed"],
  [
    toStartFailure(
      await resolveArgv(template({ image: "/usr/bin", command: ["no-such"] }), {}).catch(
        (error: unknown) => error,
      ),
    ),
    "start_failed",
  ],
];

/** The second is a released sentence with another meaning. */
const rewordings = ["Something else happened.", "Stopped here: for no reason."];

function running() {
  const cluster = new FakeCluster(["n1"]);
  const harness = new AlertHarness(cluster);
  cluster.put({ mode: { kind: "replicated", replicas: 1 } });
  harness.run(10_000);
  return { cluster, harness };
}

/** The alerts while the node retries, and after the scheduler has stored the failure. */
function alertsFor(status: Partial<TaskStatus>): readonly string[] {
  const { cluster, harness } = running();
  const alerts = () =>
    harness
      .alerts()
      .map(({ reason }) => reason)
      .join();
  const tasks = cluster.running();
  for (const { id } of tasks)
    cluster.setStatus(id, {
      phase: "preparing",
      restarts: 3,
      startFailures: 1,
      sinceMs: cluster.now,
      ...status,
    });
  const retrying = alerts();
  for (const { id } of tasks) cluster.fail(id, status.message);
  cluster.run(500);
  return [retrying, alerts()];
}

t.test("rewording a task's failure does not change its alert", async (t) => {
  for (const [failure, alert] of cases) {
    for (const message of [failure.message, ...rewordings]) {
      t.strictSame(
        alertsFor({ ...failure, message }),
        [alert, alert],
        `${failure.reason}: ${message}`,
      );
    }
  }
});

t.test("rewording a warning does not change its alert", async (t) => {
  const { cluster, harness } = running();
  const warnings = [...clockWarnings(60_000), ...linkWarnings(cluster.state, [nodeId("n1")])];
  harness.inputOverrides = {
    warnings: warnings.map((warning) => ({ ...warning, message: "Reworded." })),
  };
  t.strictSame(
    harness.alerts().map(({ reason, severity }) => `${reason} ${severity}`),
    ["link_broken broken", "clock_wrong warning"],
  );
});

t.test("a reworded API error reaches the client with its reason", async (t) => {
  const { state } = running().cluster;
  const { outcome } = apply(state, state.index + 1, {
    kind: "roll_back_service",
    service: web,
    revision: 1,
    nowMs: 0,
  });
  if (outcome.kind !== "rejected") throw new Error("The rollback was accepted.");
  const error = rejectionError(outcome);
  t.equal(
    parseProblem(409, JSON.stringify(createProblem(error.code, "Reworded.", error))).reason,
    "revision_current",
  );
});

function reportWith(failure: TaskFailure) {
  const [, report] = reportEntry("n1", {
    tasks: [...running().cluster.observations.reports.values()]
      .flatMap(({ tasks }) => tasks)
      .map((status) => ({ ...status, ...failure })),
    warnings: [nodeWarning("proxy_down", "Reworded.")],
    pending: [
      {
        service: web,
        reasons: [{ reason: "dependency", message: "Reworded.", details: { dependency: "db" } }],
      },
    ],
  });
  return report;
}

t.test("a report carries codes whatever its messages say", async (t) => {
  const report = reportWith({ ...exited({}), message: "Reworded." });
  t.strictSame(decodeReport(encodeReport(report), "n1"), report);
});

t.test("a code of a later version decodes as unknown", async (t) => {
  const report = reportWith({ ...exited({}), reason: "evicted" as FailureCode });
  t.equal(decodeReport(encodeReport(report), "n1")?.tasks[0]?.reason, "unknown");
});

t.test("an alert names the node of a reworded warning", async (t) => {
  const { harness } = running();
  const reworded = nodeWarning("clock_wrong", (node = "the local host") => `${node} is late`);
  t.equal(reworded.message, "the local host is late");
  harness.inputOverrides = { warnings: [reworded] };
  t.equal(harness.alerts()[0]?.cause, "n1 is late.");
});

t.test("a reworded token refusal has its summary", async (t) => {
  const summary = "The token was revoked.";
  const problem = createProblem(
    "unauthorized",
    "Reworded.",
    tokenError({ summary, mayBeAdmin: true }),
  );
  t.strictSame(parseProblem(401, JSON.stringify(problem)).details, { summary });
});

t.test("a token that is refused only when its command is applied has its reason too", async (t) => {
  const { state } = running().cluster;
  const command = { kind: "roll_back_service", service: web, revision: 1, nowMs: 0 } as const;
  const authority = { tokenId: "revoked", nowMs: 0 };
  const { outcome } = applyAuthorized(authority, state, state.index + 1, command);
  if (outcome.kind !== "rejected") throw new Error("The token was accepted.");
  const { code, reason, details } = rejectionError(outcome);
  t.equal(code, "unauthorized");
  t.equal(reason, "token_refused");
  t.match(details?.summary, /token/);
  t.notMatch(details?.summary, "SKEIN_TOKEN");
});

t.test("a reworded exec error has its reason", async (t) => {
  const reason = "unknown_field";
  const bytes = encodeExecFrame({ kind: "error", code: "invalid", message: "Reworded.", reason });
  t.has(decodeExecFrame(bytes), { reason });
});

t.test("a validation issue omits its path only if it is marked", async (t) => {
  const { error } = z
    .object({
      a: z.custom(() => false, { error: "Bad value 1", ...quotesInput }),
      b: z.custom(() => false, '"2" is bad'),
    })
    .safeParse({ a: 1, b: 2 });
  t.equal(error && formatValidationError(error), 'Bad value 1\nb: "2" is bad');
});

t.test("a stop is recognized in a reworded spec diff", async (t) => {
  const service = running().cluster.state.services.get(web);
  if (service === undefined) throw new Error("The service is missing.");
  const change = diffService(service, { ...service.spec, isStopped: true });
  const changes = [{ ...change, details: ["reworded"] }];
  t.match(describeChanges({ index: 1, changes }, false), / {2}stopping\n$/);
});

t.test("a reworded start failure is redacted in a log record", async (t) => {
  const error = new RuntimeError("invalid_request", "Cannot run hunter2.", {
    reason: "command_not_found",
    details: { summary: "hunter2" },
  });
  const record = redactLogRecord({ msg: "action failed", ...toStartFailure(error) });
  t.has(record, { msg: "action failed", reason: "command_not_found" });
  t.notMatch(JSON.stringify(record), "hunter2");
});
