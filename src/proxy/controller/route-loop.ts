// The reconcile loop that plans this node's route table and pushes it to the proxy process.

import type { ContainerRuntime } from "../../agent/runtime/index.ts";
import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  type ReadableCell,
  startController,
  type TaskId,
} from "../../lib/index.ts";
import { ingressRules } from "../../model/state/certificates/desired-certificates.ts";
import { redirectsToHttps } from "../../model/state/certificates/views.ts";
import type { ClusterState, Observations, PortProblem } from "../../model/state/index.ts";
import { sameValue } from "../../model/state/index.ts";
import { planStartupIsolation } from "../discovery/index.ts";
import { planRoutes, type RoutePlan, type RoutingInputs } from "../index.ts";
import { listAwaitedTasks } from "./awaited-tasks.ts";
import type { StartGate } from "./start-gate.ts";

/** The daemon's client of the proxy process. */
interface RouteSink {
  setTable(
    table: RoutePlan,
    options: Abortable,
  ): Promise<{ readonly problems: readonly PortProblem[] }>;
  /** Returns the ports that the proxy currently cannot serve. */
  problems(options: Abortable): Promise<readonly PortProblem[]>;
  /** The plan that the proxy was serving before this daemon sent one. */
  readonly previous?: RoutePlan | undefined;
}

type RouteLoopOptions = {
  readonly self: NodeId;
  readonly httpPort?: number;
  readonly httpsPort?: number | undefined;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly proxy: RouteSink;
  readonly engineDns?: ContainerRuntime["dns"];
  /** The proxy keeps its existing table until this is true. */
  readonly isReady: ReadableCell<boolean>;
  /** Notified when the proxy is ready for the containers that are about to start. */
  readonly gate?: Pick<StartGate, "starting" | "confirmed">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** The proxy retries a failed bind within this time, so the problem is checked again after it. */
const problemRecheckMs = 1_500;

export type RouteLoop = AsyncDisposable & {
  /** Index of the cluster state whose routes this node's proxy has confirmed. */
  readonly routesIndex: ReadableCell<number>;
  /** New tasks of rollouts that are not serving as of the confirmed table. */
  readonly awaited: ReadableCell<readonly TaskId[]>;
  /** The ports that this node cannot serve, with the cause. */
  readonly problems: ReadableCell<readonly PortProblem[]>;
};

/** Keeps the proxy's route table in sync with desired and observed state. */
export function startRouteLoop(options: RouteLoopOptions): RouteLoop {
  const { self, httpPort, state, observations, proxy, isReady, gate, clock, logger } = options;
  const routesIndex = new Cell(0);
  const awaited = new Cell<readonly TaskId[]>([]);
  const starting = gate?.starting ?? new Cell(new Set<TaskId>());
  let confirmed: Omit<RoutePlan, "stateIndex"> | undefined;
  const problems = new Cell<readonly PortProblem[]>([]);
  const setProblems = (found: readonly PortProblem[]) => {
    if (!sameValue(found, problems.get())) problems.set(found);
  };
  /** The inputs of the confirmed table. */
  let confirmedDependencies: readonly unknown[] = [];

  async function reconcile({ signal }: Abortable): Promise<void> {
    // After a failure, the proxy's table is unknown.
    if (controller.failure !== undefined) confirmed = undefined;
    if (!isReady.get()) return;
    const { previous } = proxy;
    const inputs = {
      state: state.get(),
      observations: observations.get(),
      self,
      httpPort,
      httpsPort: options.httpsPort,
      previous,
      dnsServers: options.engineDns?.get().dnsServers,
    };
    const startingTasks = starting.get();
    const nowMs = clock.now();
    const dependencies = [
      startingTasks,
      inputs.dnsServers,
      ...listRouteInputs(inputs),
      ...listRedirectInputs(inputs.state, nowMs),
    ];
    // Most changes affect no route. Replanning on each would dominate CPU time in a large cluster.
    const isSame = confirmed !== undefined && areIdentical(dependencies, confirmedDependencies);
    if (isSame && problems.get().length === 0) {
      routesIndex.set(inputs.state.index);
      return;
    }
    const table = withStartupIsolation(
      withRedirects(planRoutes(inputs), inputs.state, nowMs),
      startingTasks,
    );
    const { stateIndex, ...routes } = table;
    if (!sameValue(routes, confirmed)) {
      const ack = await proxy.setTable(table, { signal });
      if (ack.problems.length > 0 && !sameValue(ack.problems, problems.get())) {
        logger.warn({ problems: ack.problems }, "some ports cannot be served; see `skein status`");
      }
      setProblems(ack.problems);
      confirmed = routes;
    } else if (problems.get().length > 0) {
      // The proxy retries by itself, so the port may be bound by now.
      setProblems(await proxy.problems({ signal }));
    }
    if (problems.get().length > 0) controller.wakeAfter(problemRecheckMs);
    const notServing = listAwaitedTasks(inputs.state, inputs.observations);
    if (!sameValue(notServing, awaited.get())) awaited.set(notServing);
    routesIndex.set(stateIndex);
    gate?.confirmed.set(startingTasks);
    confirmedDependencies = dependencies;
  }

  const controller = startController({
    watch: [state, observations, isReady, starting, options.engineDns ?? []].flat(),
    reconcile,
    resyncMs: 10_000,
    retryMaxMs: 2_000,
    failureMessage: "failed to update the route table; will retry",
    clock,
    logger,
  });
  return {
    routesIndex,
    awaited,
    problems,
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}

function withStartupIsolation(plan: RoutePlan, starting: ReadonlySet<TaskId>): RoutePlan {
  const { names } = plan;
  const expects = names && planStartupIsolation(names, starting);
  return expects ? { ...plan, names: { ...names, expects } } : plan;
}

/** Lists the inputs of route planning. They are immutable, so they can be compared by identity. */
function listRouteInputs({
  state: { services, tasks, nodes, removedNodes, addresses },
  observations: { members, reports },
}: Pick<RoutingInputs, "state" | "observations">): readonly unknown[] {
  const inputs: unknown[] = [services, tasks, nodes, removedNodes, addresses, members];
  for (const [node, report] of reports)
    inputs.push(node, report.tasks, report.isDialOutOnly, report.proxyPid);
  return inputs;
}

function areIdentical(left: readonly unknown[], right: readonly unknown[]): boolean {
  return left.length === right.length && left.every((each, i) => each === right[i]);
}

/** Marks the routes that redirect HTTP requests to HTTPS. */
function withRedirects(plan: RoutePlan, state: ClusterState, nowMs: number): RoutePlan {
  const rules = ingressRules(state).filter((rule) => redirectsToHttps(state, rule, nowMs));
  if (rules.length === 0) return plan;
  const locations = new Set(rules.map(({ host, path }) => host + path));
  const hostRoutes = plan.hostRoutes.map((route) =>
    locations.has(route.host + route.path) ? { ...route, redirectsToHttps: true } : route,
  );
  return { ...plan, hostRoutes };
}

/** Returns the inputs of redirects other than services. A redirect expires with its certificate. */
function listRedirectInputs({ https }: ClusterState, nowMs: number): readonly unknown[] {
  let valid = 0;
  for (const { record } of https?.hosts.values() ?? []) {
    if ((record.certificate?.untilMs ?? 0) > nowMs) valid += 1;
  }
  return [https, valid];
}
