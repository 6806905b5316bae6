import { z } from "zod";
import { readInboundConnections } from "../../../agent/io/socket-tables.ts";
import type { WhyView } from "../../../api/contract/index.ts";
import { type Abortable, withTimeout } from "../../../lib/async.ts";
import {
  type ReadableCell,
  type ServiceKey,
  serviceKey,
  splitServiceKey,
} from "../../../lib/index.ts";
import type { TaskMeter } from "../../../lib/stats/index.ts";
import {
  autoscaleOf,
  desiredReplicas,
  isScaledToZero,
  type TaskStatus,
} from "../../../model/state/index.ts";
import type { NodeContext, Submit } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { serviceObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import {
  formatScalingPolicy,
  nodeLoadReportSchema,
  resolveScalingPolicy,
  ScalingLoop,
} from "../index.ts";
import { UsageMeter } from "../usage-meter.ts";
import { measureNodeLoad } from "./measure-load.ts";
import { startWakeLoop } from "./wake-loop.ts";

const rpcTimeoutMs = 1_500;
const commitTimeoutMs = 5_000;

/** The load of each service on one node. */
export const loadProtocol = unaryProtocol({
  id: "/skein/figures/1",
  request: z.object({}),
  response: nodeLoadReportSchema,
  timeoutMs: rpcTimeoutMs,
});

/** The leader's explanation of its last decision on a service. */
export const scalingProtocol = unaryProtocol({
  id: "/skein/scaling/1",
  request: z.object({ namespace: z.string(), name: z.string() }),
  response: z.string(),
  timeoutMs: rpcTimeoutMs,
});

type ScalingDeps = {
  readonly events: EventRecorder;
  readonly meter: TaskMeter;
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
};

export type ExplainScaling = (
  service: ServiceKey,
  options: Abortable,
) => Promise<Pick<WhyView, "scaling">>;

/** Starts autoscaling. Every node measures load and wakes services; the leader decides the rest. */
export function startScaling(context: NodeContext, deps: ScalingDeps): ExplainScaling {
  const { state, network, raft, clock, resources } = context;
  const { events } = deps;
  const submit: Submit = (command, { signal }) =>
    withTimeout(clock, { timeoutMs: commitTimeoutMs, signal }, (signal) =>
      context.submit(command, { signal }),
    );
  const shared = {
    ...context,
    ...deps,
    submit,
    logger: context.logger.child({ part: "scaling" }),
  };
  const usage = new UsageMeter(deps.meter, clock);
  const requestLoad = serveUnary({ network, clock }, loadProtocol, (_, options) =>
    measureNodeLoad({ ...shared, usage, readCallers: readInboundConnections }, options),
  );
  resources.use(startWakeLoop(shared));
  const loop = resources.use(
    new ScalingLoop({
      ...shared,
      fetchLoad: (node, options) => requestLoad(node, {}, options),
      onMissing: (key, message) =>
        events.note({
          reason: "LoadUnknown",
          object: serviceObject(key),
          message: `${message} Scale-down resumes when they return. See: skein doctor`,
        }),
    }),
  );
  const requestDecision = serveUnary({ network, clock }, scalingProtocol, async (service) => {
    const { namespace, name } = service;
    return (
      loop.explain(serviceKey(namespace, name)) ?? "The leader has only just started measuring."
    );
  });

  async function explainDecision(key: ServiceKey, options: Abortable): Promise<string> {
    const { leader } = raft.status.get();
    const response =
      leader &&
      (await requestDecision(leader, splitServiceKey(key), options).catch(() => undefined));
    return response ?? "The leader is unreachable, so the replica count stays unchanged.";
  }

  return async (key, options) => {
    const service = state.get().services.get(key);
    const autoscale = service && autoscaleOf(service);
    if (service === undefined || autoscale === undefined) return {};
    return {
      scaling: {
        replicas: desiredReplicas(service),
        rule: formatScalingPolicy(resolveScalingPolicy(autoscale, service.spec.template)),
        because: service.scaling?.reason ?? "Initial replica count.",
        now: isScaledToZero(service)
          ? "Scaled to zero: the next request or connection wakes it."
          : await explainDecision(key, options),
      },
    };
  };
}
