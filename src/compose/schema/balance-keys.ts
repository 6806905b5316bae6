// Key schema of `x-balance`, the load balancing options.

import { balanceLocalities, balanceStrategies } from "../../model/spec/limits.ts";
import { boolean, choice, duration, integer, type SectionSchema, supported } from "./key-schema.ts";

export const xBalanceKeys: SectionSchema = {
  strategy: supported(
    choice(balanceStrategies),
    "round-robin",
    "`least-loaded` (the default) compares the next replica with another and picks the one with fewer requests in flight. `round-robin` ignores load.",
  ),
  locality: supported(
    choice(balanceLocalities),
    "node",
    "`node` sends traffic to replicas on the node where it starts or enters the cluster, or else to those in that node's `zone`. `zone` prefers the whole zone. Other replicas are used if none of these is healthy. Also applies to service connections. Default: all replicas get traffic.",
  ),
  prefer_local: supported(
    { kind: "number", minimum: 0, maximum: 100 },
    "1",
    "How much more load a replica on the receiving node may have and still be preferred. Default 0.25, a quarter.",
  ),
  slow_start: supported(
    duration(),
    "1m",
    "The time in which a new replica's weight rises from 10% to 100%. Default: 10s, and only while it has requests in flight.",
  ),
  max_fails: supported(
    integer(0, 10_000),
    "20",
    "Ejects a replica after this many consecutive 500, 502, 503 or 504 responses; 0 disables this. Default 5.",
  ),
  retry_budget: supported(
    { kind: "number", minimum: 0, maximum: 1 },
    "0.5",
    "Extra retries for requests that live replicas have dropped twice, as a fraction of all requests. Default 0.2.",
  ),
  per_request: supported(
    boolean,
    "true",
    "Balances each request of a keep-alive connection separately. Default false: a connection stays with its replica.",
  ),
};
