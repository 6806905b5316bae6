import t from "tap";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import {
  type NodeReport,
  noObservations,
  type Observations,
} from "../../../src/model/state/index.ts";
import { watchFactsKnown } from "../../../src/proxy/controller/facts-known.ts";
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

/** A node of two that has just started; `late` is when it has waited long enough. */
function start(options: { readonly index: number; readonly tableIndex: number }) {
  const state = new Cell({ ...clusterOf("n1", "n2"), index: options.index });
  const observations = new Cell<Observations>(noObservations);
  const isSettled = new Cell(false);
  const { promise, resolve: late } = Promise.withResolvers<void>();
  const clock = { now: () => 0, monotonic: () => 0, sleep: () => promise };
  const { signal } = new AbortController();
  const { tableIndex } = options;
  const known = watchFactsKnown({
    self,
    state,
    observations,
    isSettled,
    tableIndex,
    clock,
    signal,
  });
  const hear = (...nodes: readonly string[]) => {
    const reports = new Map(nodes.map((name) => [nodeId(name), report(name)]));
    observations.set({ ...noObservations, reports });
  };
  return { known, state, isSettled, hear, late: () => Promise.resolve(late()) };
}

t.test("the facts are known once every member has spoken and the log is followed", async (t) => {
  const { known, isSettled, hear } = start({ index: 5, tableIndex: 5 });
  hear("n1", "n2");
  t.notOk(known.get());
  isSettled.set(true);
  t.ok(known.get());
});

t.test("a member that never answers is waited for only so long", async (t) => {
  const { known, hear, late } = start({ index: 5, tableIndex: 5 });
  hear("n1");
  t.notOk(known.get());
  await late();
  t.ok(known.get());
});

t.test("a table that was made from newer agreements stays until the log is followed", async (t) => {
  const { known, state, isSettled, late } = start({ index: 5, tableIndex: 7 });
  await late();
  t.notOk(known.get());
  state.set({ ...state.get(), index: 6 });
  t.notOk(known.get());
  isSettled.set(true);
  t.ok(known.get(), "or until it is clear that nobody leads");
});
