// Parses the output of `nft --json list`, which also holds the rules of firewalld. The format is
// described in libnftables-json(5).

import { z } from "zod";
import {
  constant,
  matchDestinations,
  matchDevices,
  matchPorts,
  matchProtocols,
  negate,
} from "./conditions.ts";
import type { Action, Condition, PacketFilter, Rule } from "./packet-filter.ts";

const optionalText = z.string().optional();
const statementSchema = z.record(z.string(), z.unknown());
const namedSetSchema = z.object({ name: z.string(), elem: z.array(z.unknown()).default([]) });
const listingSchema = z.object({
  nftables: z.array(
    z
      .object({
        chain: z.object({
          family: z.string(),
          table: z.string(),
          name: z.string(),
          hook: optionalText,
          policy: optionalText,
        }),
        rule: z.object({ chain: z.string(), expr: z.array(statementSchema.catch({})) }),
        set: namedSetSchema,
        map: namedSetSchema,
      })
      .partial(),
  ),
});

type Listing = z.infer<typeof listingSchema>["nftables"];

/** Returns the tables of other programs that filter IPv4 input, as `FAMILY NAME`. */
export function listInputTables(json: string): readonly string[] {
  return [...new Set(parseNftables(json).map(({ table }) => table))];
}

/** Parses the listing of one table. */
export function parseNftables(json: string): readonly PacketFilter[] {
  const listing = listingSchema.parse(JSON.parse(json)).nftables;
  const byChain = Map.groupBy(
    listing.flatMap(({ rule }) => rule ?? []),
    ({ chain }) => chain,
  );
  const chains = new Map(
    [...byChain].map(([name, rules]) => [
      name,
      rules.flatMap(({ expr }) => parseRule(expr, listing)),
    ]),
  );
  return listing.flatMap(({ chain }): PacketFilter | [] => {
    if (chain?.hook !== "input" || chain.table.startsWith("skein")) return [];
    const { family, table, name, policy } = chain;
    // The INPUT chains belong to iptables, whose matches nft cannot list.
    if (family !== "inet" && (family !== "ip" || name === "INPUT")) return [];
    return {
      manager: table === "firewalld" ? "firewalld" : "nftables",
      table: `${family} ${table}`,
      entry: name,
      policy: policy === "drop" ? "drop" : "accept",
      chains,
    };
  });
}

/** A verdict map yields one rule for each element. */
function parseRule(statements: readonly Record<string, unknown>[], listing: Listing): Rule[] {
  const conditions = statements.flatMap((statement) => {
    const { match } = statement;
    if (match === undefined) {
      const isUnconditional =
        parseAction(statement) || ["counter", "log", "vmap"].some((key) => key in statement);
      return isUnconditional ? [] : constant("some");
    }
    return parseMatch(
      get(match, "left"),
      get(match, "op"),
      listElements(get(match, "right"), listing),
    );
  });
  const last = statements.at(-1);
  const action = parseAction(last);
  if (action) return [{ conditions, action }];
  return listElements(get(last, "vmap", "data") ?? [], listing).flatMap((element) => {
    const action = parseAction(get(element, 1));
    const match = parseMatch(get(last, "vmap", "key"), "==", [get(element, 0)]);
    return action ? { conditions: [...conditions, ...match], action } : [];
  });
}

function parseAction(statement: unknown): Action | undefined {
  const [kind] = Object.keys(statement ?? {});
  if (kind === "jump" || kind === "goto")
    return { kind, chain: String(get(statement, kind, "target")) };
  if (kind === "drop" || kind === "reject") return { kind: "drop" };
  if (kind === "accept" || kind === "queue") return { kind: "accept" };
  return kind === "return" ? { kind } : undefined;
}

function parseMatch(left: unknown, operator: unknown, elements: readonly unknown[]): Condition[] {
  const header = get(left, "payload", "protocol") ?? "ip";
  const field = get(left, "payload", "field") ?? get(left, "meta", "key") ?? get(left, "ct", "key");
  const values = elements.map((element) => get(element, "elem", "val") ?? element);
  const isEquality = operator === "==" || operator === "!=" || operator === "in";
  const condition = (isEquality ? parseField(field, values) : undefined) ?? {
    ...constant("some"),
    ...(JSON.stringify(left).includes('"dport"') && { ports: [] }),
  };
  return [
    // A field of a header implies that header's protocol.
    ...(header === "ip" || header === "th" ? [] : [matchProtocols([String(header)])]),
    operator === "!=" ? negate(condition) : condition,
  ];
}

function parseField(field: unknown, values: readonly unknown[]): Condition | undefined {
  switch (field) {
    case "dport":
      return matchPorts(
        values.map((value) => ({
          first: Number(get(value, "range", 0) ?? value),
          last: Number(get(value, "range", 1) ?? value),
        })),
      );
    case "daddr":
      return matchDestinations(
        values.map(
          (value) =>
            `${get(value, "prefix", "addr") ?? value}/${get(value, "prefix", "len") ?? 32}`,
        ),
      );
    case "iif":
    case "iifname":
      return matchDevices(values.map(String));
    case "protocol":
    case "l4proto":
    case "nfproto":
      // `protocol` is the network protocol after `meta`, and the transport protocol after `ip`.
      return values.includes("ip") || values.includes("ipv4")
        ? constant(true)
        : matchProtocols(values.map(String));
    case "state":
    case "status":
      return constant(values.includes("new"));
    default:
      return undefined;
  }
}

/** Expands a value, a list of flags, an anonymous set or a reference to a named set. */
function listElements(value: unknown, listing: Listing): readonly unknown[] {
  if (typeof value !== "string" || !value.startsWith("@"))
    return [get(value, "set") ?? value].flat();
  const sets = listing.flatMap(({ set, map }) => set ?? map ?? []);
  return sets.find(({ name }) => `@${name}` === value)?.elem ?? [];
}

/** Reads a nested property. Expressions have too many forms for a schema. */
function get(value: unknown, ...path: readonly (string | number)[]): unknown {
  return path.reduce((at, key) => (at instanceof Object ? Reflect.get(at, key) : undefined), value);
}
