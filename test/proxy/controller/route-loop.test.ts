import t from "tap";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { apply, type ClusterState, noObservations } from "../../../src/model/state/index.ts";
import { startRouteLoop } from "../../../src/proxy/controller/route-loop.ts";
import { clusterOf } from "../../builders.ts";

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
