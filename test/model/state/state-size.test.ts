import t from "tap";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { ClusterState, Command } from "../../../src/model/state/index.ts";
import type { LimitChanges } from "../../../src/model/state/limits/limits.ts";
import { measureCluster, measureNamespace } from "../../../src/model/state/limits/state-size.ts";
import { applyAll, template } from "../../builders.ts";
import { describeOutcome, put, stateAfter, web } from "./states.ts";

const empty = stateAfter();
const start = applyAll([put()], empty);
const namespaceFull = /^quota_exceeded: Namespace shop would hold .* skein ns limits$/;

function withLimits(state: ClusterState, limits: LimitChanges): ClusterState {
  return applyAll([{ kind: "set_limits", limits }], state);
}

function putRevision(text: string): Command {
  return put({ template: template({ environment: { A: text } }) });
}

function putSecret(name: string, bytes: number, version = 1): Command {
  const body = { kind: "sealed", key: "", box: "x".repeat(bytes) } as const;
  return { kind: "put_value", value: { kind: "secret", name }, version, body, nowMs: 1 };
}

function putObject(bytes: number, basedOn = 0): Command {
  const object = {
    kind: "Role",
    namespace: "shop",
    name: "a",
    uid: "a",
    generation: 0,
    labels: {},
    owners: [],
    hasFinalizers: false,
    body: "x".repeat(bytes),
  };
  return { kind: "put_object", object, basedOn, nowMs: 1 };
}

const additions = {
  service: put({ name: "api" }),
  "large revision": putRevision("é".repeat(10_000)),
  secret: putSecret("shop_key", 10),
  object: putObject(10),
};

for (const [name, command] of Object.entries(additions)) {
  t.test(`a new ${name} may reach each limit, but not exceed it`, async (t) => {
    const after = applyAll([command], start);
    const bytes = measureNamespace(after, "shop");
    const outcome = (limits: LimitChanges) => describeOutcome(withLimits(start, limits), command);
    t.equal(outcome({ namespaceBytes: bytes, clusterBytes: measureCluster(after) }), "accepted");
    t.match(outcome({ namespaceBytes: bytes - 1 }), namespaceFull);
    t.match(outcome({ clusterBytes: measureCluster(after) - 1 }), /The cluster would hold/);
  });
}

t.test("a refused command changes nothing, and other namespaces keep their room", async (t) => {
  const full = applyAll([putSecret("shop_a", 31 * 2 ** 20)], start);
  const { state, outcome } = apply(full, full.index + 1, putSecret("shop_b", 2 ** 20));
  t.has(outcome, { reason: "namespace_full" });
  t.equal(state.values, full.values);
  const blog = applyAll([put({ namespace: "blog" })], full);
  t.equal(describeOutcome(blog, putSecret("blog_b", 2 ** 20)), "accepted");
});

t.test("far above the limits, what exists can still be operated", async (t) => {
  const first = putRevision("a".repeat(100_000));
  const existing = applyAll([first, putRevision("b"), putSecret("shop_key", 10)], start);
  const full = withLimits(existing, { namespaceBytes: 1, clusterBytes: 1 });
  const operations: Record<string, Command> = {
    "the same deploy": putRevision("b"),
    "a small fix": putRevision("c"),
    "a reverted manifest": first,
    "a new password": putSecret("shop_key", 20, 2),
    rollback: { kind: "roll_back_service", service: web, revision: 2, nowMs: 1 },
    scale: { kind: "scale_service", service: web, replicas: 0, nowMs: 1 },
    restart: { kind: "steer_service", service: web, action: "restart", nowMs: 1 },
    removal: { kind: "remove_namespace", namespace: "shop" },
  };
  for (const [name, command] of Object.entries(operations))
    t.equal(describeOutcome(full, command), "accepted", name);
  t.match(describeOutcome(full, putRevision("d".repeat(100_000))), namespaceFull);
});

t.test("small edits stop at the end of the reserve, where shrinking still works", async (t) => {
  const bodyBytes = 24 * 2 ** 20 - 6_000;
  const stored = applyAll([putObject(bodyBytes)], withLimits(empty, { namespaceBytes: 2 ** 30 }));
  const full = withLimits(stored, { namespaceBytes: 32 * 2 ** 20 });
  t.equal(describeOutcome(full, putObject(bodyBytes + 5_000, stored.index)), "accepted");
  t.match(describeOutcome(full, putObject(bodyBytes + 6_000, stored.index)), namespaceFull);
  const beyond = withLimits(applyAll([putSecret("shop_a", 2 ** 20)], stored), {
    namespaceBytes: 1,
  });
  t.equal(describeOutcome(beyond, putObject(bodyBytes - 1, stored.index)), "accepted");
});

t.test("a secret counts for the namespace with the longest matching name", async (t) => {
  const before = applyAll(
    [put({ namespace: "shop_test" }), put({ namespace: "shop_test_2" })],
    start,
  );
  const after = applyAll([putSecret("shop_test_2_key", 5_000)], before);
  const growth = (name: string) => measureNamespace(after, name) - measureNamespace(before, name);
  t.equal(growth("shop"), 0);
  t.equal(growth("shop_test"), 0);
  t.equal(growth("shop_test_2"), measureCluster(after) - measureCluster(before));
});

t.test("a node that starts from a snapshot has the same sizes and limits", async (t) => {
  let state = withLimits(start, { streams: 7 });
  for (const command of [
    ...Object.values(additions),
    { kind: "remove_services", services: [web] } as const,
  ]) {
    state = applyAll([command], state);
    const restored = decodeState(encodeState(state)).state;
    t.equal(measureNamespace(restored, "shop"), measureNamespace(state, "shop"));
    t.has(restored.limits, { streams: 7 });
  }
});
