import t from "tap";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { type ClusterState, noObservations } from "../../../src/model/state/index.ts";
import { startRouteLoop } from "../../../src/proxy/controller/route-loop.ts";
import type { IndexedTable } from "../../../src/proxy/table/indexed-table.ts";
import { clusterOf } from "../../builders.ts";
import { LargeCluster } from "../fixtures/large-cluster.ts";

const { signal } = new AbortController();

t.test("the route loop reports a port problem until the proxy has bound the port", async (t) => {
  const state = new Cell<ClusterState>(clusterOf("n1"));
  const taken = { port: 8080, message: "Port 8080 is taken by another process." };
  let problems = [taken];
  const routes = startRouteLoop({
    self: nodeId("n1"),
    state,
    observations: new Cell(noObservations),
    proxy: { setTable: async () => ({ problems }), problems: async () => problems },
    isReady: new Cell(true),
    clock,
    logger: silentLogger,
  });
  t.teardown(() => routes[Symbol.asyncDispose]());
  const next = async () => {
    const { index } = state.get();
    state.set(apply(state.get(), index + 1, { kind: "set_max_voters", maxVoters: 3 }).state);
    await whenCell(routes.routesIndex, (confirmed) => confirmed > index, { signal });
  };
  await next();
  t.strictSame(routes.problems.get(), [taken]);
  await next();
  t.strictSame(
    routes.problems.get(),
    [taken],
    "the problem persists while the routes are unchanged",
  );
  problems = [];
  await next();
  t.strictSame(routes.problems.get(), [], "the problem clears once the port is bound");
});

t.test("the periodic pass corrects a missed change, a slice at a time", async (t) => {
  const cluster = new LargeCluster(1_000);
  const { state, observations } = cluster;
  const endpoints = new Cell(0);
  let nowMs = 0;
  const setTable = async ({ hostRoutes }: IndexedTable) => {
    endpoints.set(
      [...hostRoutes.values()].flat().flatMap(({ backend }) => backend.endpoints).length,
    );
    return { problems: [] };
  };
  await using routes = startRouteLoop({
    self: cluster.node(0),
    state,
    observations,
    proxy: { setTable, problems: async () => [] },
    isReady: new Cell(true),
    clock: { ...clock, monotonic: () => nowMs },
    logger: silentLogger,
  });
  const countAfter = async (ms: number) => {
    nowMs += ms;
    cluster.apply({ kind: "set_max_voters", maxVoters: 3 });
    await whenCell(routes.routesIndex, (index) => index === state.get().index, { signal });
    return endpoints.get();
  };
  t.equal(await countAfter(0), 1_000);
  // A change in place is invisible to a comparison of two versions.
  for (const status of observations
    .get()
    .reports.values()
    .flatMap(({ tasks }) => tasks))
    Object.assign(status, { health: "unhealthy" });
  t.strictSame(
    [await countAfter(0), await countAfter(10_000), await countAfter(10_000)],
    [1_000, 500, 0],
  );
});

t.test("a pass after a renewal confirms no new index", async (t) => {
  const state = new Cell<ClusterState>({ ...clusterOf("n1"), index: 1 });
  await using routes = startRouteLoop({
    self: nodeId("n1"),
    state,
    observations: new Cell(noObservations),
    proxy: { setTable: async () => ({ problems: [] }), problems: async () => [] },
    isReady: new Cell(true),
    clock,
    logger: silentLogger,
  });
  state.set({ ...state.get(), index: 2 });
  state.setQuietly({ ...state.get(), index: 3 });
  t.equal(await whenCell(routes.routesIndex, (index) => index > 0, { signal }), 2);
});
