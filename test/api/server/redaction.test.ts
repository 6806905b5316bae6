import { Packr } from "msgpackr";
import t from "tap";
import { ApiError } from "../../../src/api/contract/problem.ts";
import type { RouteName } from "../../../src/api/contract/routes.ts";
import { type AnyHandler, bindHandlers } from "../../../src/api/server/handler.ts";
import { Guard } from "../../../src/api/server/rbac/guard.ts";
import { redactError, redactResponse } from "../../../src/api/server/rbac/redaction.ts";
import { TokenScope } from "../../../src/api/server/rbac/scope.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { parseLegacyEvent } from "../../../src/features/events/event-codec.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { FailureFields } from "../../../src/model/reasons/failure.ts";
import { mask } from "../../../src/model/reasons/mask.ts";
import { redactFailure } from "../../../src/model/reasons/redact.ts";
import { decodeReport, type Grant, maxClusterVersion } from "../../../src/model/state/index.ts";
import { leaderStatus } from "../../features/alerts/alert-harness.ts";
import { FakeCluster, web } from "../../scheduler/fake-cluster.ts";
import { callGuarded, declared } from "./guarded-call.ts";

const secret = "hunter2";

/**
 * A cluster in which `text` is every task's failure, a stop reason, a run's message, a warning, a port
 * problem and a pending reason. Without `fields` its nodes report no codes.
 */
function failingCluster(
  text: string,
  fields: FailureFields,
  rules = maxClusterVersion,
): ClusterFacts {
  const world = new FakeCluster(["n1", "n2", "n3"]);
  world.state = { ...world.state, rules };
  world.put();
  world.put({
    name: "job",
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
  });
  world.run(5_000);
  for (const { id, slot } of world.state.tasks.values()) {
    world.setStatus(id, {
      message: text,
      ...fields,
      phase: "preparing",
      restarts: 3,
      startFailures: slot - 1,
    });
    if (slot === 1) world.fail(id, text);
  }
  world.run(500);
  world.drain("n3");
  const extra = {
    warnings: [text],
    portProblems: [{ port: 80, message: text }],
    pending: [
      {
        service: web,
        reasons: [text, `shop/web.1 waits for job to complete: its run 1 failed (${text}).`],
      },
    ],
  };
  const { members, reports } = world.observations;
  const decoded = [...reports].flatMap(
    ([id, report]) =>
      decodeReport(new Packr({ useRecords: false }).pack({ ...report, ...extra }), id) ?? [],
  );
  return {
    self: nodeId("n1"),
    version: "1",
    state: world.state,
    log: leaderStatus,
    nowMs: world.now,
    observations: { members, reports: new Map(decoded.map((report) => [report.nodeId, report])) },
    pending: new Map([[web, decoded[0]?.pending?.[0]?.reasons ?? []]]),
  };
}

function storedEvents(message: string) {
  const reasons = [
    "Restarted",
    "StartFailed",
    "Unhealthy",
    "HookFailed",
    "RunFailed",
    "RolledBack",
    "RolloutPaused",
    "Pending",
    "BackingOff",
    "Stopping",
    "Failed",
    "VolumeExportFailed",
    "OfALaterVersion",
  ];
  const object = { kind: "service", namespace: "shop", name: "web" };
  return reasons.flatMap(
    (reason, sequence) =>
      parseLegacyEvent({
        by: "n2",
        sequence,
        index: 1,
        timeMs: 1,
        type: "Warning",
        reason,
        object,
        message,
      }) ?? [],
  );
}

function callAs(
  grant: Grant,
  name: RouteName,
  text: string,
  fields: FailureFields = {},
  rules = maxClusterVersion,
): Promise<string> {
  return callGuarded(grant, name, failingCluster(text, fields, rules), storedEvents(text));
}

const routes = [
  "status",
  "listAttention",
  "watch",
  "listServices",
  "getService",
  "listTasks",
  "getNode",
  "why",
  "listEvents",
  "watchEvents",
  "whyThen",
] as const;
const probeText = `Health check exited with code 1: pw=${secret}`;
const probeFields = {
  reason: "unhealthy",
  details: { exitCode: 1, summary: probeText, remedy: secret },
  output: secret,
} as const;

for (const [description, text, fields] of [
  ["a reworded failure", probeText, probeFields],
  ["a message without a code", probeText, {}],
  ["a single word without a code", secret, {}],
  [
    "a probe's output that imitates a container's",
    `The command ended with exit code 1. The container exited (exit code 1). It printed last: "${secret}".`,
    {},
  ],
] as const) {
  t.test(`${description} is shown to a deploy token and hidden from a viewer`, async (t) => {
    for (const name of routes) {
      t.ok(
        (await callAs({ role: "deploy" }, name, text, fields)).includes(secret),
        `${name} has it`,
      );
      t.notMatch(await callAs({ role: "viewer" }, name, text, fields), secret, `${name} hides it`);
    }
  });

  t.test(`${description} is hidden from a viewer if the state has only its sentence`, async (t) => {
    // Release 0.4 stored no codes.
    const rules = 8;
    for (const name of ["getService", "listTasks", "listAttention", "why"] as const) {
      t.notMatch(await callAs({ role: "viewer" }, name, text, fields, rules), secret, name);
    }
  });
}

t.test("a viewer still gets the reason and the exit code", async (t) => {
  t.match(
    await callAs({ role: "viewer" }, "listAttention", probeText, probeFields),
    "the health check: the command ended with exit code 1",
  );
});

t.test(
  "a container's last log lines are shown to a viewer, but not put in a debug bundle",
  async (t) => {
    const failure = {
      reason: "exited",
      message: "",
      details: { exitCode: 1 },
      output: "Bye",
    } as const;
    t.equal(redactFailure(failure, "viewer").output, "Bye");
    t.notMatch(JSON.stringify(redactFailure(failure, "external")), "Bye");
  },
);

t.test("a route that declares no redaction has its messages hidden", async (t) => {
  const response = [{ name: "web.1", message: probeText, failure: probeFields }];
  t.strictSame(redactResponse({ permission: { role: "viewer" } }, response, "viewer"), [
    { name: "web.1", message: mask, failure: undefined },
  ]);
});

t.test("the fields of a reason name no service of another namespace", async (t) => {
  const grant = { role: "deploy", namespaces: ["blog"] } as const;
  t.notMatch(await callAs(grant, "getNode", probeText), /shop|hunter2/);
  const details = { service: "blog/web", owner: "shop/web", summary: "shop/web has it" };
  const error = new ApiError("port_taken", "Taken.", { reason: "address_taken", details });
  const redacted = redactError(new TokenScope(grant, failingCluster(probeText, {})), error);
  t.equal(
    JSON.stringify(redacted.details),
    '{"service":"blog/web","summary":"(another namespace) has it"}',
  );
});

t.test("a node counts only the tasks of the token's namespaces", async (t) => {
  for (const name of ["listNodes", "getNode", "watch"] as const) {
    const callFor = (namespace: string) =>
      callAs({ role: "viewer", namespaces: [namespace] }, name, probeText);
    const [own, other] = [await callFor("shop"), await callFor("blog")];
    if (name !== "getNode") t.match(own, /"tasks":[1-9]/, name);
    t.notMatch(other, /"tasks":[1-9]/, name);
  }
});

t.test("a placement omits the totals of its nodes for a limited token", async (t) => {
  for (const name of ["why", "listTasks"] as const) {
    t.match(await callAs({ role: "viewer" }, name, probeText), /in total.*unreserved/, name);
    const limited = await callAs({ role: "viewer", namespaces: ["shop"] }, name, probeText);
    t.notMatch(limited, /in total|unreserved/, name);
    t.match(limited, /had \d of this service staying[.;]/, name);
  }
});

t.test("a name that is not found does not reveal whether its namespace exists", async (t) => {
  const facts = failingCluster(probeText, {});
  const handlers = bindHandlers(declared, { facts: () => facts } as never);
  const guard = new Guard({ role: "viewer", namespaces: ["blog"] }, () => facts);
  const { signal } = new AbortController();
  for (const node of ["shop/web", "invented/web"]) {
    const request = { author: "token t1", signal, params: { node } };
    await t.rejects(guard.call(handlers.getNode as AnyHandler, request), {
      message: `Node "${node}" not found. See: skein node ls`,
    });
  }
});
