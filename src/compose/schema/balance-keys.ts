import { balanceStrategies } from "../../model/spec/limits.ts";
import { boolean, choice, duration, integer, type SectionRules, supported } from "./key-rule.ts";

export const xBalanceKeys: SectionRules = {
  strategy: supported(
    choice(balanceStrategies),
    "round-robin",
    "`least-loaded` (the default): of the replica whose turn it is and another, the one with less under way. `round-robin`: in turn, whatever their load.",
  ),
  prefer_local: supported(
    { kind: "number", minimum: 0, maximum: 100 },
    "1",
    "How much more a replica on the machine that was asked may have under way, and still be preferred. Default 0.25, a quarter.",
  ),
  slow_start: supported(
    duration(),
    "1m",
    "In this time a new replica's share rises from a tenth to the whole. Default: 10s, and only while it has requests under way.",
  ),
  max_fails: supported(
    integer(0, 10_000),
    "20",
    "After so many answers of 500, 502, 503 or 504 in a row a replica is set aside; 0: never. Default 5.",
  ),
  retry_budget: supported(
    { kind: "number", minimum: 0, maximum: 1 },
    "0.5",
    "Further attempts for requests that living replicas have dropped twice, as a share of all requests. Default 0.2.",
  ),
  per_request: supported(
    boolean,
    "true",
    "Each request of a kept connection is balanced by itself. Default false: it stays with its replica.",
  ),
};
