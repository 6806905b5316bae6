// Routes a parsed request through middleware to a replica, or answers it locally.

import type { RequestHead } from "../../http/http-head.ts";
import { isWatched } from "../../rules/kinds.ts";
import type { ProxyContext } from "../context.ts";
import { maintenance } from "../rules/own-answers.ts";
import { type Demands, isUnruled, RuledRequest } from "../rules/ruled-request.ts";
import { WatchedExchange } from "../rules/watched-exchange.ts";
import type { ClientExchange, ExchangeClient } from "../upstream/exchange.ts";
import type { LiveBackend } from "../upstream/find-endpoint.ts";
import type { RouteSplit } from "../upstream/route-split.ts";
import type { OwnAnswer } from "./answers.ts";
import { forwardRequest } from "./forward-request.ts";
import { type ForwardedRequest, HttpExchange } from "./http-exchange.ts";
import type { Origin } from "./origin.ts";
import { OwnExchange } from "./own-exchange.ts";

/** A route of the current table. */
export type LiveRoute = Demands & {
  readonly backend: LiveBackend;
  /** Set if this is the first of several weighted routes that share the requests. */
  readonly split?: RouteSplit<LiveRoute>;
};

/** Finds the route for a request, or undefined if none matches. */
export type RouteRequest = (host: string, target: string) => LiveRoute | undefined;

/** The state that all requests of one client connection share. */
export type Arrival = {
  readonly origin: Origin;
  readonly route: RouteRequest;
  readonly context: ProxyContext;
};

/**
 * Creates the exchange for a request. `client` gets no callback until it starts the exchange.
 * `bytes` holds the head and any data read with it, and is valid only during this call.
 */
export function dispatch(
  head: RequestHead,
  bytes: Buffer,
  arrival: Arrival,
  client: ExchangeClient,
): ClientExchange {
  const { origin, route, context } = arrival;
  const proof = context.keys.answerTo(head.target);
  if (proof !== undefined) {
    const page = { type: "application/octet-stream", text: proof };
    return new OwnExchange({ status: 200, page }, { head, bytes, context, client });
  }
  const first = route(head.host, head.target);
  const share = first?.split?.choose(head.text, context.nowMs());
  const found = share === undefined ? first : { ...share, reading: first?.reading };
  if (found === undefined) {
    const place = head.host === "" ? "a request without a host" : head.host;
    const message = `No route matches ${place} and this path.`;
    return new OwnExchange({ status: 404, message }, { head, bytes, context, client });
  }
  if (!isUnruled(found, arrival)) return dispatchByRules(found, { head, bytes, arrival, client });
  const absence = absenceAt(found);
  if (absence !== undefined) return inPlaceOf(found, absence, { head, bytes, arrival, client });
  return toReplica(forwardRequest(head, bytes, origin), found, arrival, client);
}

type Asked = {
  readonly head: RequestHead;
  readonly bytes: Buffer;
  readonly arrival: Arrival;
  readonly client: ExchangeClient;
};

function dispatchByRules(
  found: LiveRoute,
  { head, bytes, arrival, client }: Asked,
): ClientExchange {
  const { context } = arrival;
  const ruled = new RuledRequest(head, found, arrival);
  const judged = ruled.judge();
  const orAbsence = (answer: OwnAnswer | undefined) => answer ?? absenceAt(found);
  const refusal = judged instanceof Promise ? judged.then(orAbsence) : orAbsence(judged);
  if (refusal !== undefined && !(refusal instanceof Promise)) {
    return inPlaceOf(found, ruled.own(refusal), { head, bytes, arrival, client });
  }
  const request = forwardRequest(head, bytes, ruled.origin, ruled.forwardedHead);
  const send = (sent: ForwardedRequest, from: ExchangeClient) =>
    toReplica({ ...sent, ownFields: () => ruled.answerHead("") }, found, arrival, from);
  const { options } = ruled.rules;
  const mayOversleep = found.backend.demand?.holdMs !== undefined;
  return isWatched(options) || (mayOversleep && options.maintenancePage !== undefined)
    ? new WatchedExchange({ ruled, request, refusal, context, client, toReplica: send })
    : send({ ...request, onAnswer: (_status, lines) => ruled.answerHead(lines) }, client);
}

/** Returns the response for a backend without replicas, unless requests can be held for it. */
function absenceAt({ backend, rules }: LiveRoute): OwnAnswer | undefined {
  if (backend.balancer.size > 0 || backend.demand?.holdMs !== undefined) return undefined;
  if (rules?.options.maintenancePage !== undefined) return maintenance(rules.options);
  const message = `Service ${backend.service} has no available replica.`;
  return { status: 503, message };
}

function inPlaceOf({ backend }: LiveRoute, answer: OwnAnswer, asked: Asked): ClientExchange {
  const { head, bytes, arrival, client } = asked;
  backend.tally.count(answer.status);
  return new OwnExchange(answer, { head, bytes, context: arrival.context, client });
}

function toReplica(
  request: ForwardedRequest,
  { backend }: LiveRoute,
  { context }: Arrival,
  client: ExchangeClient,
): ClientExchange {
  return new HttpExchange(request, backend, { context, client });
}
