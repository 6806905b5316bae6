import t from "tap";
import { serviceKey, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  type Command,
  computeNamespaceUsage,
  type NamespaceQuota,
  servicesIn,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../../builders.ts";
import { describeOutcome } from "./states.ts";

const nowMs = 1_000;
const GiB = 2 ** 30;

function put(...specs: readonly Partial<ServiceSpec>[]): Command {
  return { kind: "put_services", specs: specs.map((each) => serviceSpec(each)), nowMs };
}

function quota(amounts: NamespaceQuota, namespace = "shop"): Command {
  return { kind: "set_quota", namespace, quota: amounts };
}

function scale(replicas: number): Command {
  return { kind: "scale_service", service: serviceKey("shop", "web"), replicas, nowMs };
}

function reserving(cpuMillis: number, memoryBytes = GiB): Partial<ServiceSpec> {
  return { template: template({ reservations: { cpuMillis, memoryBytes } }) };
}

const three = clusterOf("n1", "n2", "n3");
/** Three tasks of one CPU and 1 GiB each. */
const web = reserving(1_000);

for (const [what, before, command, result] of [
  ["exactly the limit", [quota({ cpuMillis: 3_000 })], put(web), "accepted"],
  [
    "more CPUs",
    [quota({ cpuMillis: 2_500 })],
    put(web),
    /^quota_exceeded: Quota exceeded in namespace shop: the limit is 2\.5 CPUs, and usage would grow from 0 CPUs to 3 CPUs/,
  ],
  ["more memory", [quota({ memoryBytes: GiB })], put(web), /quota_exceeded: .*1024 MiB.*3072 MiB/],
  [
    "more tasks",
    [quota({ tasks: 3 }), put(web)],
    scale(4),
    /is 3 tasks, and usage would grow from 3.*to 4 tasks/,
  ],
  [
    "more services",
    [quota({ services: 1 }), put(web)],
    put({ name: "db" }),
    /is 1 service, and usage would grow from 1.*to 2/,
  ],
  ["shrinking while still over the limit", [put(web), quota({ tasks: 1 })], scale(2), "accepted"],
  ["staying over the limit", [put(web), quota({ tasks: 1 })], scale(3), "accepted"],
  ["growing in another namespace", [quota({ tasks: 0 })], put({ namespace: "other" }), "accepted"],
  ["a global service", [quota({ tasks: 2 })], put({ mode: { kind: "global" } }), /to 3 tasks/],
  [
    "a service without a reservation",
    [quota({ memoryBytes: GiB })],
    put({}),
    /^quota_exceeded: .*shop\/web must declare a reservation: add `deploy\.resources\.reservations\.memory`/,
  ],
  [
    "a limit counts if there is no reservation",
    [quota({ memoryBytes: 3 * GiB })],
    put({ template: template({ limits: { memoryBytes: GiB } }) }),
    "accepted",
  ],
  [
    "a rollback to a larger revision",
    [put(web), put(reserving(500)), quota({ cpuMillis: 2_000 })],
    { kind: "roll_back_service", service: serviceKey("shop", "web"), nowMs },
    /quota_exceeded: .*is 2 CPUs, and usage would grow from 1\.5 CPUs to 3 CPUs/,
  ],
  ["growing after the quota is removed", [quota({ tasks: 0 }), quota({})], put(web), "accepted"],
] as const satisfies readonly (readonly [string, readonly Command[], Command, string | RegExp])[]) {
  t.test(`under a quota: ${what}`, async (t) => {
    t.match(describeOutcome(applyAll(before, three), command), result);
  });
}

t.test("removing a namespace removes its services and quota, and nothing else", async (t) => {
  const state = applyAll(
    [
      put({}, { name: "db" }, { namespace: "shop2" }),
      quota({ tasks: 50 }),
      {
        kind: "update_tasks",
        basedOn: {},
        create: [task(), task({ id: taskId("t2"), service: serviceKey("shop2", "web") })],
        stop: [],
        forget: [],
        rollouts: [],
      },
      { kind: "remove_namespace", namespace: "shop" },
    ],
    three,
  );
  t.strictSame([...state.services.keys()], ["shop2/web"]);
  t.equal(state.quotas.size, 0);
  t.match(state.tasks.get(taskId("t1")), { desired: "stopped" });
  t.match(state.tasks.get(taskId("t2")), { desired: "running" });
  const again: Command = { kind: "remove_namespace", namespace: "shop" };
  t.match(describeOutcome(state, again), /^not_found/);
});

t.test("removing a namespace conflicts if it has an unexpected service", async (t) => {
  const state = applyAll([put({}), put({ name: "db" })], three);
  const version = state.services.get(serviceKey("shop", "web"))?.version ?? 0;
  const seen: Command = {
    kind: "remove_namespace",
    namespace: "shop",
    expected: { "shop/web": [version] },
  };
  t.match(describeOutcome(state, seen), /^conflict: shop\/db was changed in the meantime/);
});

t.test("a snapshot keeps quotas, and decodes without any", async (t) => {
  const state = applyAll([quota({ cpuMillis: 500 })], three);
  t.strictSame(decodeState(encodeState(state)).state.quotas, state.quotas);
  t.equal(decodeState(encodeState(three)).state.quotas.size, 0);
});

t.test(
  "an empty namespace can be removed if it has a quota or versions are expected",
  async (t) => {
    const remove: Command = { kind: "remove_namespace", namespace: "shop" };
    t.equal(describeOutcome(applyAll([quota({ tasks: 1 })], three), remove), "accepted");
    t.equal(describeOutcome(three, { ...remove, expected: {} }), "accepted");
  },
);

t.test("usage counts replicas, a job's parallelism, and nodes for a global service", async (t) => {
  const mode = { kind: "replicated-job", completions: 50, parallelism: 2, retries: 0 } as const;
  const job = {
    name: "job",
    mode,
    template: template({
      reservations: { cpuMillis: 10 },
      limits: { cpuMillis: 99, memoryBytes: 7 },
    }),
  };
  const { services } = applyAll([
    put(web, job, { name: "agent", mode: { kind: "global" } }, { ...web, namespace: "other" }),
  ]);
  t.strictSame(computeNamespaceUsage(services, "shop", 4), {
    services: 3,
    tasks: 9,
    cpuMillis: 3_020,
    memoryBytes: 3 * GiB + 14,
  });
  t.strictSame(servicesIn({ ...three, services }, "other"), ["other/web"]);
});

t.test("under a quota, only new or changed services must declare reservations", async (t) => {
  const state = applyAll([put({ name: "old" }), quota({ cpuMillis: 3_000 })], three);
  t.equal(describeOutcome(state, put(web, { name: "old" }, { namespace: "other" })), "accepted");
  t.match(describeOutcome(state, put({})), /a quota of 3 CPUs, so shop\/web .*reservations\.cpus`/);
});

t.test("a namespace over its quota may be updated, but not grow", async (t) => {
  const state = applyAll([put({}), quota({ tasks: 1 }), quota({ tasks: 9 }, "other")], three);
  t.equal(describeOutcome(state, put(web)), "accepted");
  t.match(
    describeOutcome(state, put({ namespace: "other" }, { name: "db" })),
    /^quota_exceeded: .* shop: the limit is 1 task,/,
  );
});

t.test("at most 10,000 namespaces may have a quota", async (t) => {
  const quotas = new Map(Array.from({ length: 9_999 }, (_, i) => [`n${i}`, { tasks: 1 }]));
  const full = applyAll([quota({ tasks: 1 })], { ...three, quotas });
  t.equal(full.quotas.size, 10_000);
  t.equal(describeOutcome(full, quota({ tasks: 2 })), "accepted");
  t.match(
    describeOutcome(full, quota({ tasks: 1 }, "more")),
    /^invalid: .* at most 10000 namespaces/,
  );
  t.equal(applyAll([quota({})], full).quotas.size, 9_999);
});

t.test("a service that predates a quota may scale down without reservations", async (t) => {
  const before = [put({}), quota({ cpuMillis: 1_000 })];
  const last = (command: Command) => {
    const state = applyAll(before, three);
    return apply(state, state.index + 1, command).outcome.kind;
  };
  const other = put({
    template: template({ image: "other:1" }),
    mode: { kind: "replicated", replicas: 1 },
  });
  t.equal(last(scale(2)), "accepted");
  t.equal(last(scale(4)), "rejected");
  t.equal(last(other), "rejected", "a new revision must declare them");
});
