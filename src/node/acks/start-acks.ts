// Starts this node's part in carrying acks to the leader, and in waiting for them.

import type { ReadableCell } from "../../lib/index.ts";
import type { Observations } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";
import { startAckRelay } from "./ack-relay.ts";
import { AckTable } from "./ack-table.ts";
import { serveLoadQuery } from "./load-query.ts";
import { startRouteBarrier } from "./route-barrier.ts";
import { type UpstreamOptions, watchUpstream } from "./upstream.ts";

type AcksOptions = UpstreamOptions &
  Pick<NodeContext, "state" | "network" | "logger"> & {
    readonly gossiped: ReadableCell<Observations>;
  };

export function startAcks(
  options: AcksOptions,
): AsyncDisposable &
  Pick<NodeContext, "observations" | "observeWithLoad" | "deliverAcks" | "confirmedRoutesIndex"> {
  const running = new AsyncDisposableStack();
  const table = running.use(new AckTable(options));
  const { observations } = table;
  const upstream = running.use(watchUpstream(options));
  const relay = running.use(
    startAckRelay({
      ...options,
      upstream,
      accept: (acks) => {
        table.add(acks);
        return { term: options.log.get().term };
      },
    }),
  );
  const barrier = running.use(startRouteBarrier({ ...options, observations, upstream }));
  return {
    observations,
    observeWithLoad: serveLoadQuery({ ...options, observations, upstream }),
    deliverAcks: relay.deliver,
    confirmedRoutesIndex: barrier.confirmedIndex,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
