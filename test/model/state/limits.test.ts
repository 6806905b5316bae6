import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import {
  type ClusterNode,
  type ClusterState,
  ClusterStore,
  type Command,
  decodeReport,
  encodeCommand,
  encodeReport,
  maxAwaitedTasks,
  maxPendingReasons,
  maxPendingServices,
  maxReasonLength,
  type Outcome,
  type TaskStatus,
  unknownOutcome,
} from "../../../src/model/state/index.ts";
import {
  applyAll,
  bootstrap,
  clusterNode,
  clusterOf,
  serviceSpec,
  updateTasks,
} from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { uncoded } from "../reasons/uncoded.ts";
import { reportEntry } from "./reports.ts";
import { endRelease, web } from "./states.ts";

/** Tests each size limit at its maximum and one above. */

function applyNext(state: ClusterState, command: Command): Outcome {
  return apply(state, state.index + 1, command).outcome;
}

t.test("a report at all its limits decodes", (t) => {
  const manifest = 'services: { turn: { image: turn, ports: ["10000-10999:10000-10999"] } }';
  const ports = parseValid(manifest).services[0]?.template.exposedPorts ?? [];
  t.equal(ports.length, 1_000, "a manifest can publish this many");
  const status: TaskStatus = {
    taskId: taskId("t1"),
    phase: "running",
    health: "none",
    restarts: 0,
    endpoints: ports.map((port) => ({ target: port, address: "10.0.0.1", port })),
    hostPorts: ports.map((port) => ({ target: port, hostPort: port, protocol: "udp" })),
    ...uncoded("m".repeat(2_000)),
    sinceMs: 0,
  };
  const [id, report] = reportEntry("n1", {
    tasks: [status],
    awaited: Array.from({ length: maxAwaitedTasks }, (_, index) => taskId(`t${index}`)),
    pending: Array.from({ length: maxPendingServices }, (_, index) => ({
      service: serviceKey("shop", `web${index}`),
      reasons: Array.from({ length: maxPendingReasons }, () =>
        uncoded("r".repeat(maxReasonLength)),
      ),
    })),
  });
  t.strictSame(decodeReport(encodeReport(report), id), report);
  t.end();
});

t.test("the newest 1,000 removed nodes are kept", (t) => {
  const names = Array.from({ length: 1_001 }, (_, index) => `n${index}`);
  const state = applyAll([{ kind: "recover", lost: names.map(nodeId) }], clusterOf(...names));
  t.equal(state.removedNodes.size, 1_000);
  t.notOk(state.removedNodes.has(nodeId("n0")));
  t.ok(state.removedNodes.has(nodeId("n1000")));
  t.end();
});

t.test("tokens are limited to 1,000, and long-expired ones are pruned", (t) => {
  const dayMs = 86_400_000;
  const put = (id: string, createdAtMs: number): Command => {
    const times = { createdAtMs, expiresAtMs: createdAtMs + dayMs };
    return { kind: "put_token", token: { id, role: "node", secretHash: "0".repeat(64), ...times } };
  };
  const full = applyAll(
    Array.from({ length: 1_000 }, (_, index) => put(`t${index}`, 0)),
    clusterOf("n1"),
  );
  t.equal(full.tokens.size, 1_000);
  t.match(applyNext(full, put("more", 1)), { kind: "rejected", code: "conflict" });
  t.match(applyNext(full, put("t5", 1)), { kind: "accepted" }, "an existing token can be replaced");
  const later = applyAll([put("later", 8 * dayMs + 1)], full);
  t.strictSame([...later.tokens.keys()], ["later"]);
  t.end();
});

t.test("a node may have 128 assigned labels", (t) => {
  const labels = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [`l${index}`, "x"]));
  const command = (count: number): Command => ({
    kind: "label_node",
    nodeId: nodeId("n1"),
    labels: labels(count),
  });
  t.match(applyNext(clusterOf("n1"), command(128)), { kind: "accepted" });
  t.match(applyNext(clusterOf("n1"), command(129)), { kind: "rejected", code: "invalid" });
  t.end();
});

t.test("the outcomes of the last 4,096 commands are kept", async (t) => {
  const store = new ClusterStore();
  store.apply({ index: 1, data: encodeCommand(bootstrap) });
  const refused = encodeCommand({ kind: "revoke_token", tokenId: "none" });
  for (let index = 2; index <= 5_000; index += 1) store.apply({ index, data: refused });
  const outcomeAt = (index: number) =>
    store.submit(
      { propose: async () => index },
      { kind: "revoke_token", tokenId: "none" },
      { signal: new AbortController().signal },
    );
  t.match(await outcomeAt(5_000), { code: "not_found" }, "the newest outcome");
  t.match(await outcomeAt(905), { code: "not_found" }, "the oldest outcome kept");
  t.match(await outcomeAt(904), { code: "conflict", message: unknownOutcome }, "forgotten");
});

t.test("a plan of the maximum size round-trips", (t) => {
  const create = Array.from({ length: 500 }, (_, index) => ({
    id: taskId(`t${index}`),
    service: serviceKey("shop", "web"),
    slot: index + 1,
    revision: 1,
    nodeId: nodeId("n1"),
    desired: "running" as const,
    reason: "r".repeat(200),
    createdAtMs: 0,
    placement: "p".repeat(1_000),
  }));
  const plan = updateTasks({ create });
  t.strictSame(decodeCommand(encodeCommand(plan)), plan);
  t.ok(encodeCommand(plan).byteLength < 2 ** 20 - 16 * 2 ** 10, "and fits into one entry");
  t.end();
});

t.test("a service keeps a bounded set of rollback targets, however often it changes", (t) => {
  const changes = Array.from(
    { length: 40 },
    (_, index): Command => ({
      kind: "put_services",
      specs: [serviceSpec({ template: { ...serviceSpec().template, image: `web:${index}` } })],
      nowMs: index,
    }),
  );
  const state = applyAll([...changes, endRelease], clusterOf("n1"));
  const service = state.services.get(serviceKey("shop", "web"));
  t.equal(service?.revision, 40);
  t.equal(service?.revisions?.length, 20, "history records");
  t.strictSame(
    [...(service?.templates.keys() ?? [])].sort((a, b) => a - b),
    [35, 36, 37, 38, 39, 40],
  );
  t.end();
});

t.test("command fields decode up to their limits and no further", async (t) => {
  const x = (length: number) => "x".repeat(length);
  const admit = (node: Partial<ClusterNode>): Command => ({
    kind: "admit_node",
    node: clusterNode("n1", node),
    nowMs: 1,
  });
  const limits: readonly (readonly [string, number, (size: number) => Command])[] = [
    ["a node's id", 128, (n) => admit({ id: nodeId(x(n)) })],
    ["its name", 253, (n) => admit({ name: x(n) })],
    ["its address", 300, (n) => admit({ address: x(n) })],
    ["a label's name", 128, (n) => admit({ assignedLabels: { [x(n)]: null } })],
    ["its value", 256, (n) => admit({ assignedLabels: { a: x(n) } })],
    ["a task's id", 64, (n) => updateTasks({ forget: [taskId(x(n))] })],
    ["a service's key", 256, (n) => updateTasks({ remove: [serviceKey("a", x(n - 2))] })],
    ["a namespace", 128, (n) => ({ kind: "remove_namespace", namespace: x(n) })],
    [
      "replicas",
      10_000,
      (replicas) => ({ kind: "scale_service", service: web, replicas, nowMs: 1 }),
    ],
  ];
  for (const [name, limit, buildCommand] of limits) {
    t.strictSame(decodeCommand(encodeCommand(buildCommand(limit))), buildCommand(limit), name);
    t.equal(decodeCommand(encodeCommand(buildCommand(limit + 1))), undefined, name);
  }
});
