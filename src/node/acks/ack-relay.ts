// Carries acks to the leader. Each node on the way combines those that it has into one request.

import { z } from "zod";
import { raceAbort } from "../../lib/async.ts";
import { type Abortable, startController } from "../../lib/index.ts";
import { serveUnary, unaryProtocol } from "../../transport/index.ts";
import { maxBodyBytes } from "../../transport/limits.ts";
import { encodeMessage } from "../../transport/rpc.ts";
import type { NodeContext } from "../context.ts";
import { type Accepted, type Ack, ackSchema, type DeliverAcks } from "./ack.ts";
import { type Upstream, upstreamTimeoutMs } from "./upstream.ts";

const acksProtocol = unaryProtocol({
  id: "/skein/acks/1",
  request: z.array(ackSchema).readonly(),
  response: z.object({ term: z.int().nonnegative() }),
  handlerTimeoutMs: upstreamTimeoutMs,
});

/** Each batch wakes the leader's loops, so a large cluster waits a little for fuller ones. */
const batchDelay = { nodesPerMs: 10, maxMs: 25 };
const maxBatchBytes = maxBodyBytes / 2;

type AckRelayOptions = Pick<NodeContext, "self" | "state" | "network" | "clock" | "logger"> & {
  readonly upstream: Upstream;
  /** Called while this node leads. */
  readonly accept: (acks: readonly Ack[]) => Accepted;
};

type AckRelay = AsyncDisposable & { readonly deliver: DeliverAcks };

type Call = PromiseWithResolvers<Accepted> & { readonly acks: readonly Ack[] };

export function startAckRelay(options: AckRelayOptions): AckRelay {
  const { self, state, upstream, accept, clock, logger } = options;
  /** Bounded by the open calls, of which each node makes one at a time. */
  const queue = new Set<Call>();
  const forward = serveUnary(options, acksProtocol, deliver);

  async function deliver(acks: readonly Ack[], { signal }: Abortable): Promise<Accepted> {
    signal.throwIfAborted();
    const call = { acks, ...Promise.withResolvers<Accepted>() };
    queue.add(call);
    controller.wake();
    return await raceAbort(call.promise, signal).finally(() => queue.delete(call));
  }

  function takeBatch(): readonly Call[] {
    const batch: Call[] = [];
    let bytes = 0;
    for (const call of queue) {
      bytes += encodeMessage(call.acks).length;
      if (batch.length > 0 && bytes > maxBatchBytes) break;
      batch.push(call);
      queue.delete(call);
    }
    return batch;
  }

  async function reconcile(pass: Abortable): Promise<void> {
    const batch = takeBatch();
    if (batch.length === 0) return;
    if (queue.size > 0) controller.wake();
    const acks = batch.flatMap((call) => call.acks);
    const accepted = upstream.call(
      async (hop, call) => (hop === self ? accept(acks) : await forward(hop, acks, call)),
      pass,
    );
    for (const { resolve } of batch) resolve(accepted);
    await accepted;
  }

  const controller = startController({
    reconcile,
    delayMs: () =>
      Math.min(batchDelay.maxMs, Math.floor(state.get().nodes.size / batchDelay.nodesPerMs)),
    retryMaxMs: 200,
    failureMessage: "cannot relay acks to the leader",
    failureLevel: "debug",
    clock,
    logger,
  });
  return { deliver, [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose]() };
}
