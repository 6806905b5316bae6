import t from "tap";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { findRemovableNode } from "../../../src/features/nodes/removable-node.ts";
import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { ClusterState, LogStatus, Member, TaskPhase } from "../../../src/model/state/index.ts";
import {
  applyAll,
  clusterNode,
  clusterOf,
  serviceSpec,
  task,
  template,
  withVolumeData,
} from "../../builders.ts";

type Case = {
  readonly name: string;
  readonly node?: string;
  readonly isForced?: boolean;
  readonly voters?: readonly string[];
  /** All other nodes are alive. */
  readonly failed?: readonly string[];
  readonly isDrained?: boolean;
  readonly task?: { readonly desired: "running" | "stopped"; readonly phase: TaskPhase };
  readonly nodes?: readonly string[];
  /** The expected error. Absent if the removal is allowed. */
  readonly refusal?: RegExp;
};

function createFacts(given: Case): ClusterFacts {
  const names = given.nodes ?? ["n1", "n2", "n3", "n4"];
  const target = clusterNode(given.node ?? "n4", {
    eligibility: given.isDrained ? "drain" : "active",
  });
  const base = clusterOf(...names);
  const owned = given.task && task({ nodeId: target.id, desired: given.task.desired });
  const state: ClusterState = {
    ...base,
    nodes: new Map([...base.nodes].map(([id, node]) => [id, id === target.id ? target : node])),
    tasks: new Map(owned === undefined ? [] : [[owned.id, owned]]),
  };
  const members = new Map(
    names.map((name): [ReturnType<typeof nodeId>, Member] => [
      nodeId(name),
      { status: given.failed?.includes(name) ? "failed" : "alive", sinceMs: 0 },
    ]),
  );
  const reports = new Map(
    owned === undefined
      ? []
      : [
          [
            target.id,
            {
              nodeId: target.id,
              skeinVersion: "",
              runtime: "memory" as const,
              runtimeVersion: "",
              platform: { os: "linux", arch: "amd64" },
              capacity: { cpuMillis: 1, memoryBytes: 1 },
              httpPort: 80,
              routesIndex: 0,
              appliedIndex: 0,
              tasks: [
                {
                  taskId: owned.id,
                  phase: given.task?.phase ?? "running",
                  health: "none" as const,
                  restarts: 0,
                  endpoints: [],
                  hostPorts: [],
                  message: "",
                  sinceMs: 0,
                },
              ],
            },
          ],
        ],
  );
  const log: LogStatus = {
    leader: nodeId("n1"),
    term: 1,
    commitIndex: 1,
    appliedIndex: 1,
    voters: (given.voters ?? ["n1", "n2", "n3"]).map(nodeId),
    learners: [],
    hasQuorum: true,
  };
  return {
    self: nodeId("n1"),
    version: "",
    state,
    observations: { members, reports },
    log,
    pending: new Map(),
  };
}

const running = { desired: "running", phase: "running" } as const;
const cases: readonly Case[] = [
  { name: "allows a drained node without tasks", isDrained: true },
  { name: "refuses an active node", refusal: /alive and accepts tasks.*node drain n4/ },
  { name: "allows an active node with force", isForced: true },
  {
    name: "refuses a draining node with a task",
    isDrained: true,
    task: running,
    refusal: /1 task to move/,
  },
  {
    name: "refuses a draining node whose container is still stopping",
    isDrained: true,
    task: { desired: "stopped", phase: "stopping" },
    refusal: /still has 1 task/,
  },
  {
    name: "allows a drained node whose container has exited",
    isDrained: true,
    task: { desired: "stopped", phase: "completed" },
  },
  { name: "allows a failed node without tasks", failed: ["n4"] },
  {
    name: "refuses a failed node with tasks to replace",
    failed: ["n4"],
    task: running,
    refusal: /is unreachable.*--force n4/,
  },
  {
    name: "allows a failed node whose tasks were replaced",
    failed: ["n4"],
    task: { desired: "stopped", phase: "running" },
  },
  {
    name: "refuses the serving node, even with force",
    node: "n1",
    isForced: true,
    refusal: /n1 is the node that serves this request.*on another one/,
  },
  { name: "allows one of three voters", node: "n3", isForced: true },
  { name: "allows a failed one of three voters", node: "n3", failed: ["n3"], isForced: true },
  {
    name: "refuses a voter that the quorum needs, even with force",
    node: "n3",
    failed: ["n2"],
    isForced: true,
    refusal: /Without n3, only 1 of 3 voters would be reachable/,
  },
  {
    name: "refuses the only voter, even with force",
    node: "n1",
    voters: ["n1"],
    isForced: true,
    refusal: /only voter. Drain it first/,
  },
  {
    name: "refuses the only node",
    node: "n1",
    nodes: ["n1"],
    voters: ["n1"],
    isForced: true,
    refusal: /only node.*: sudo skein uninstall --purge$/,
  },
];

for (const each of cases) {
  t.test(`node rm: ${each.name}`, async (t) => {
    const remove = () =>
      findRemovableNode(createFacts(each), each.node ?? "n4", { isForced: each.isForced ?? false });
    if (each.refusal !== undefined) t.throws(remove, { code: "conflict", message: each.refusal });
    else t.equal(remove().id, each.node ?? "n4");
  });
}

t.test("node rm: an unknown node is not_found", async (t) => {
  const facts = createFacts({ name: "" });
  t.throws(() => findRemovableNode(facts, "n9", { isForced: true }), { code: "not_found" });
});

t.test("node rm: a node that is being uninstalled may remove itself", async (t) => {
  const options = { isForced: true, mayBeSelf: true };
  t.equal(findRemovableNode(createFacts({ name: "" }), "n1", options).name, "n1");
});

t.test("node rm: a node with data that a service needs requires force", async (t) => {
  const mounts = [
    { kind: "volume", source: "shop_data", target: "/data", readOnly: false } as const,
  ];
  const db = (overrides: Partial<ServiceSpec> = {}) =>
    serviceSpec({ name: "db", template: template({ mounts }), ...overrides });
  const stateWith = (spec: ServiceSpec, slot: number) => {
    const state = applyAll(
      [{ kind: "put_services", specs: [spec], nowMs: 0 }],
      createFacts(drained).state,
    );
    return withVolumeData(state, "shop_data", slot, "n4");
  };
  const drained: Case = { name: "", isDrained: true };
  const remove = (state: ClusterState, isForced = false) =>
    findRemovableNode({ ...createFacts(drained), state }, "n4", { isForced }).name;

  const state = stateWith(db({ isStopped: true }), 3);
  t.throws(() => remove(state), {
    code: "conflict",
    message: /^Only n4 has the data of volume shop_data \(shop\/db\).*--force n4$/,
  });
  t.equal(remove(state, true), "n4");
  t.equal(remove(stateWith(db(), 4)), "n4", "the data belongs to a replica that was scaled away");
  t.equal(remove(stateWith(db({ template: template() }), 1)), "n4", "no service uses the volume");
  const global = db({ mode: { kind: "global" } });
  t.equal(remove(stateWith(global, 1)), "n4", "a global service has a volume on each node");
  const left = task({ service: serviceKey("shop", "db"), slot: 4 });
  const scaledDown = { ...stateWith(db(), 4), tasks: new Map([[left.id, left]]) };
  t.throws(() => remove(scaledDown), { code: "conflict" }, "scaling down may keep any slot");
});
