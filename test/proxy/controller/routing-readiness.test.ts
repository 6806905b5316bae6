import t from "tap";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import {
  type NodeReport,
  noObservations,
  type Observations,
} from "../../../src/model/state/index.ts";
import { watchRoutingReadiness } from "../../../src/proxy/controller/routing-readiness.ts";
import { clusterOf } from "../../builders.ts";

const self = nodeId("n1");

function report(name: string): NodeReport {
  return {
    nodeId: nodeId(name),
    skeinVersion: "0",
    runtime: "memory",
    runtimeVersion: "0",
    platform: { os: "linux", arch: "x64" },
    capacity: { cpuMillis: 1, memoryBytes: 1 },
    httpPort: 80,
    routesIndex: 0,
    appliedIndex: 0,
    tasks: [],
  };
}

/** Simuexpires a newly started node of two. `expire` ends its wait. */
function start(options: { readonly index: number; readonly tableIndex: number }) {
  const state = new Cell({ ...clusterOf("n1", "n2"), index: options.index });
  const observations = new Cell<Observations>(noObservations);
  const isSettled = new Cell(false);
  const { promise, resolve: expire } = Promise.withResolvers<void>();
  const clock = { now: () => 0, monotonic: () => 0, sleep: () => promise };
  const { signal } = new AbortController();
  const { tableIndex } = options;
  const ready = watchRoutingReadiness({
    self,
    state,
    observations,
    isSettled,
    tableIndex,
    clock,
    signal,
  });
  const receiveReports = (...nodes: readonly string[]) => {
    const reports = new Map(nodes.map((name) => [nodeId(name), report(name)]));
    observations.set({ ...noObservations, reports });
  };
  return { ready, state, isSettled, receiveReports, expire: () => Promise.resolve(expire()) };
}

t.test(
  "routing is ready once all members have reported and the Raft log has settled",
  async (t) => {
    const { ready, isSettled, receiveReports } = start({ index: 5, tableIndex: 5 });
    receiveReports("n1", "n2");
    t.notOk(ready.get());
    isSettled.set(true);
    t.ok(ready.get());
  },
);

t.test("routing is ready after the timeout if a member never reports", async (t) => {
  const { ready, receiveReports, expire } = start({ index: 5, tableIndex: 5 });
  receiveReports("n1");
  t.notOk(ready.get());
  await expire();
  t.ok(ready.get());
});

t.test("routing is not ready while the proxy's table is newer than the local state", async (t) => {
  const { ready, state, isSettled, expire } = start({ index: 5, tableIndex: 7 });
  await expire();
  t.notOk(ready.get());
  state.set({ ...state.get(), index: 6 });
  t.notOk(ready.get());
  isSettled.set(true);
  t.ok(ready.get(), "it is ready once the Raft log has settled");
});
