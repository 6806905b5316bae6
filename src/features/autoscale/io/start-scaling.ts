import { z } from "zod";
import { readCallers } from "../../../agent/io/socket-tables.ts";
import type { WhyView } from "../../../api/contract/index.ts";
import {
  type NodeId,
  type ReadableCell,
  type ServiceKey,
  serviceKey,
  splitServiceKey,
} from "../../../lib/index.ts";
import type { TaskMeter } from "../../../lib/stats/index.ts";
import { autoscaleOf, isAsleep, replicasOf, type TaskStatus } from "../../../model/state/index.ts";
import type { NodeContext, Submit } from "../../../node/context.ts";
import { PeerCodec, type PeerNetwork } from "../../../transport/index.ts";
import { serviceObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { CpuMeter } from "../cpu-meter.ts";
import { nodeFiguresSchema, policyOf, ScalingLoop, targetsText } from "../index.ts";
import { measureNode } from "./node-meter.ts";
import { startWakeLoop } from "./wake-loop.ts";

const answerMs = 1_500;
const agreeMs = 5_000;
const codec = new PeerCodec();
const serviceSchema = z.object({ namespace: z.string(), name: z.string() });

type Cancellable = { readonly signal: AbortSignal };

type ScalingParts = {
  readonly events: EventRecorder;
  readonly meter: TaskMeter;
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
};

export type ExplainScaling = (
  service: ServiceKey,
  options: Cancellable,
) => Promise<Pick<WhyView, "scaling">>;

/** Every node measures and wakes; the leader decides all else. */
export function startScaling(context: NodeContext, parts: ScalingParts): ExplainScaling {
  const { state, network, raft, clock, resources } = context;
  const { events } = parts;
  const submit: Submit = (command, { signal }) =>
    context.submit(command, { signal: AbortSignal.any([signal, AbortSignal.timeout(agreeMs)]) });
  const shared = {
    ...context,
    ...parts,
    submit,
    logger: context.logger.child({ part: "scaling" }),
  };
  const cpu = new CpuMeter(parts.meter, clock);
  const askFigures = serve(network, "/skein/figures/1", (_, wanted) =>
    measureNode({ ...shared, cpu, readCallers }, wanted),
  );
  resources.use(startWakeLoop(shared));
  const loop = resources.use(
    new ScalingLoop({
      ...shared,
      figuresOf: async (node, wanted) =>
        nodeFiguresSchema.parse(await askFigures(node, {}, wanted)),
      onMissing: (key, message) =>
        events.note({ reason: "LoadUnknown", object: serviceObject(key), message }),
    }),
  );
  const askVerdict = serve(network, "/skein/scaling/1", async (question) => {
    const { namespace, name } = serviceSchema.parse(question);
    return loop.explain(serviceKey(namespace, name)) ?? "The leader has just begun to measure.";
  });

  async function verdictOn(key: ServiceKey, wanted: Cancellable): Promise<string> {
    const { leader } = raft.status.get();
    const answer =
      leader && (await askVerdict(leader, splitServiceKey(key), wanted).catch(() => undefined));
    return typeof answer === "string"
      ? answer
      : "No leader answers: the replicas stay as they are.";
  }

  return async (key, wanted) => {
    const service = state.get().services.get(key);
    const autoscale = service && autoscaleOf(service);
    if (service === undefined || autoscale === undefined) return {};
    return {
      scaling: {
        replicas: replicasOf(service),
        rule: targetsText(policyOf(autoscale, service.spec.template)),
        because: service.scaling?.reason ?? "It began with so many.",
        now: isAsleep(service)
          ? "Asleep: the next request or call wakes it."
          : await verdictOn(key, wanted),
      },
    };
  };
}

/** Answers a question of other nodes, and gives the way to put it to any node, this one too. */
function serve(
  network: PeerNetwork,
  protocol: string,
  answer: (question: unknown, options: Cancellable) => Promise<unknown>,
) {
  network.handle(protocol, async (_, body, wanted) =>
    codec.pack(await answer(codec.unpack(body), wanted)),
  );
  return async (node: NodeId, question: unknown, { signal }: Cancellable): Promise<unknown> => {
    const limited = { signal: AbortSignal.any([signal, AbortSignal.timeout(answerMs)]) };
    if (node === network.self) return await answer(question, limited);
    return codec.unpack(await network.request(node, protocol, codec.pack(question), limited));
  };
}
