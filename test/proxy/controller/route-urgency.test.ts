import { deepStrictEqual } from "node:assert";
import t from "tap";
import { Cell, nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { ClusterView } from "../../../src/model/state/cluster-view.ts";
import type { Task, TaskStatus } from "../../../src/model/state/index.ts";
import { listUnconfirmedStops } from "../../../src/proxy/controller/awaited-tasks.ts";
import { isUrgentChange, watchRouteInputs } from "../../../src/proxy/controller/route-urgency.ts";
import { commonNetworks, type DiscoveryService } from "../../../src/proxy/discovery/index.ts";
import { type IndexedTable, replaceEntries } from "../../../src/proxy/table/indexed-table.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { freshSeed, perTier } from "../../tier.ts";
import { planRandomChanges } from "../table/random-cluster.ts";

const [self, other] = [nodeId("n1"), nodeId("n2")];
const specs = [
  serviceSpec({ namespace: "shop", name: "a", ports: [], ingress: [] }),
  serviceSpec({ namespace: "shop", name: "b", ports: [], ingress: [] }),
  serviceSpec({ namespace: "blog", name: "c", ports: [], ingress: [] }),
  serviceSpec({
    namespace: "blog",
    name: "routed",
    ingress: [{ host: "a.test", path: "/", port: 80 }],
  }),
] satisfies readonly ServiceSpec[];
const deployed = applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf("n1", "n2"));

/** A task, and the ports that it listens on. Without `tcp`, it has no status. */
type Replica = Partial<Task> & { readonly of: string; readonly tcp?: readonly number[] };

function viewOf(replicas: readonly Replica[]): ClusterView {
  const tasks = replicas.map(({ of, tcp, ...fields }, i) => {
    const [namespace = "", name = ""] = of.split("/");
    const id = taskId(`t${i}`);
    const service = serviceKey(namespace, name);
    const status = tcp && taskStatus({ taskId: id, endpoints: [], network: { tcp, udp: [] } });
    return { record: task({ id, service, nodeId: other, ...fields }), status };
  });
  const statusesOn = (node: string): readonly TaskStatus[] =>
    tasks.flatMap(({ record, status }) => (record.nodeId === node && status ? status : []));
  return {
    state: { ...deployed, tasks: new Map(tasks.map(({ record }) => [record.id, record])) },
    observations: {
      members: new Map([self, other].map((id) => [id, { status: "alive", sinceMs: 0 }])),
      reports: new Map([self, other].map((id) => reportEntry(id, { tasks: statusesOn(id) }))),
    },
  };
}

/** Returns the view with these replicas. What has not changed keeps its identity, as in a daemon. */
function change(before: ClusterView, replicas: readonly Replica[]): ClusterView {
  const { state, observations } = viewOf(replicas);
  const reports = replaceEntries(before.observations.reports, observations.reports);
  return {
    state: { ...state, tasks: replaceEntries(before.state.tasks, state.tasks) },
    observations: { members: before.observations.members, reports },
  };
}

const worker = { of: "shop/a", tcp: [] };
const server = { of: "shop/a", tcp: [80] };
const stop = { desired: "stopped", stoppedAtIndex: 5 } as const;

t.test(
  "a task's change is urgent only if a connection or a confirmation depends on it",
  async (t) => {
    const localServer = { of: "shop/b", nodeId: self, tcp: [80] };
    const cases: readonly (readonly [string, Replica[], Replica | undefined, Replica, boolean])[] =
      [
        ["a worker is placed", [], undefined, { of: "shop/a" }, false],
        ["a worker starts", [], { of: "shop/a" }, worker, false],
        ["a worker is stopped", [], worker, { ...worker, ...stop }, false],
        ["a task begins to listen", [], worker, server, true],
        ["a task ceases to listen", [], server, worker, true],
        ["a server is placed", [server], undefined, { of: "shop/a" }, false],
        ["a server starts, and does not listen yet", [server], { of: "shop/a" }, worker, true],
        ["a server is stopped", [], server, { ...server, ...stop }, true],
        ["a stopped server exits", [], { ...server, ...stop }, { ...worker, ...stop }, false],
        ["a routed task starts", [], { of: "blog/routed" }, { of: "blog/routed", tcp: [] }, true],
        ["a local worker is placed", [], undefined, { of: "shop/a", nodeId: self }, true],
        ["a client of a local server is placed", [localServer], undefined, { of: "shop/a" }, true],
        ["a task on another network is placed", [localServer], undefined, { of: "blog/c" }, false],
        ["a local worker's peer starts", [{ ...worker, nodeId: self }], undefined, worker, false],
      ];
    for (const [name, others, was, is, isUrgent] of cases) {
      const before = viewOf(was ? [...others, was] : others);
      t.equal(isUrgentChange(self, before, change(before, [...others, is])), isUrgent, name);
    }
  },
);

t.test("a worker's stop needs no confirmation", async (t) => {
  const before = viewOf([worker]);
  const after = change(before, [{ ...worker, ...stop }]);
  t.notOk(isUrgentChange(self, before, after));
  t.strictSame(listUnconfirmedStops(after, other, 4), []);
  t.equal(listUnconfirmedStops(viewOf([{ ...server, ...stop }]), other, 4).length, 1);
});

t.test(
  "changes that can wait share one notification, which an urgent one takes over",
  async (t) => {
    const clock = new VirtualClock();
    let view = viewOf([]);
    const [state, observations] = [new Cell(view.state), new Cell(view.observations)];
    const notifiedAtMs: number[] = [];
    const watched = watchRouteInputs({ self, state, observations, clock });
    t.teardown(watched.subscribe(() => notifiedAtMs.push(clock.monotonic())));
    for (const replica of [{ of: "shop/a" }, worker, worker, worker, server]) {
      view = change(view, [replica]);
      state.set(view.state);
      observations.set(view.observations);
      await clock.advance(800);
    }
    await clock.advance(10_000);
    t.strictSame(notifiedAtMs, [2_000, 3_200]);
  },
);

/** The parts of a table that decide where a connection goes, and whether it is admitted. */
function describeConnections({ head, services, nodes, ...routes }: IndexedTable) {
  const listTargets = ({ tasks, published, openings, wakesAt, frontend }: DiscoveryService) => {
    const isOpen = (published ?? openings ?? wakesAt ?? frontend) !== undefined;
    return tasks.filter(({ rank, tcp, udp }) => rank !== undefined && (isOpen || tcp[0] || udp[0]));
  };
  const localServers = [...services.values()].filter((service) =>
    listTargets(service).some(({ nodeId: node }) => node === self),
  );
  const described = services.values().map((service) => {
    const { tasks, places: _places, tiers: _tiers, ...settings } = service;
    const isClient = localServers.some((to) => commonNetworks(service, to).length > 0);
    const targets = listTargets(service).map((each) => [each, nodes.get(each.nodeId)]);
    const ends = tasks.filter((each) => isClient || each.nodeId === self);
    return { settings, targets, ends };
  });
  return { ...routes, head: { ...head, stateIndex: 0 }, services: [...described] };
}

t.test("after random changes, one that can wait affects no connection", async (t) => {
  const firstSeed = freshSeed();
  const withCurrentRules = ({ state, observations }: ClusterView) => ({
    state,
    observations,
  });
  let batched = 0;
  for (let i = 0; i < perTier({ gate: 30, full: 100, long: 1_000 }); i += 1) {
    const steps = [...planRandomChanges(firstSeed + i, 100)];
    for (const [position, { inputs, table, label }] of steps.entries()) {
      const before = steps[position - 1];
      if (before === undefined || before.table === table) continue;
      const { state, observations } = before.inputs;
      // The other inputs wake the route loop directly.
      if (state === inputs.state && observations === inputs.observations) continue;
      if (isUrgentChange(self, withCurrentRules(before.inputs), withCurrentRules(inputs))) continue;
      batched += 1;
      deepStrictEqual(describeConnections(table), describeConnections(before.table), label);
    }
  }
  t.ok(batched > 0, `${batched} changes of the table could wait`);
});
