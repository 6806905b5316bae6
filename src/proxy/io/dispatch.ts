import type { RequestHead } from "../http-head.ts";
import type { ProxyContext } from "./context.ts";
import type { ClientExchange, ExchangeClient } from "./exchange.ts";
import type { LiveBackend } from "./find-endpoint.ts";
import { forwardRequest } from "./forward-request.ts";
import { HttpExchange } from "./http-exchange.ts";
import type { Origin } from "./origin.ts";
import { OwnExchange } from "./own-exchange.ts";
import type { RouteSplit } from "./route-split.ts";

/** A route of the present table. */
export type LiveRoute = {
  readonly backend: LiveBackend;
  /** Where it is only the first of several that share the requests. */
  readonly split?: RouteSplit<LiveRoute>;
};

/** What a request leads to; undefined when nothing is published there. */
export type RouteRequest = (host: string, target: string) => LiveRoute | undefined;

/** What the requests of one connection have in common. */
export type Arrival = {
  readonly origin: Origin;
  readonly route: RouteRequest;
  readonly context: ProxyContext;
};

/**
 * Decides who answers a request: a replica, or the proxy itself. The client hears nothing before it
 * starts the exchange. `bytes` holds the head and what came with it, and is only lent for this call.
 */
export function dispatch(
  head: RequestHead,
  bytes: Buffer,
  { origin, route, context }: Arrival,
  client: ExchangeClient,
): ClientExchange {
  const proof = context.keys.answerTo(head.target);
  if (proof !== undefined) {
    const page = { type: "application/octet-stream", text: proof };
    return new OwnExchange({ status: 200, page }, { head, bytes, context, client });
  }
  const first = route(head.host, head.target);
  const found =
    first?.split?.choose(bytes.toString("latin1", 0, head.end), context.nowMs()) ?? first;
  if (found === undefined) {
    const place = head.host === "" ? "a request without a host" : head.host;
    const message = `Nothing is published here for ${place} and this path.`;
    return new OwnExchange({ status: 404, message }, { head, bytes, context, client });
  }
  const { backend } = found;
  if (backend.balancer.size === 0) {
    const message = `Service ${backend.service} has no replica that can take requests now.`;
    return new OwnExchange({ status: 503, message }, { head, bytes, context, client });
  }
  return new HttpExchange(forwardRequest(head, bytes, origin), backend, { context, client });
}
