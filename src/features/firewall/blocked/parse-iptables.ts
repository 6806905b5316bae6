// Parses the output of `iptables -S`, which also holds the rules of ufw.

import {
  constant,
  matchDestinations,
  matchDevices,
  matchPorts,
  matchProtocols,
  negate,
} from "./conditions.ts";
import type { Action, Condition, PacketFilter, Rule } from "./packet-filter.ts";

const targets: ReadonlyMap<string, Action> = new Map([
  ["ACCEPT", { kind: "accept" }],
  // A program decides, so the port may be open.
  ["NFQUEUE", { kind: "accept" }],
  ["DROP", { kind: "drop" }],
  ["REJECT", { kind: "drop" }],
  ["RETURN", { kind: "return" }],
]);

export function parseIptables(listing: string): PacketFilter {
  const chains = new Map<string, Rule[]>();
  const unquoted = listing.replaceAll(/"(?:\\.|[^"\\])*"/g, "text");
  const lines = unquoted.matchAll(/^-A (\S+)(.*?) -([jg]) (\S+)/gm);
  for (const [, chain = "", matches = "", verb, target = ""] of lines) {
    // The proxy's own rules refuse a published port while it has no endpoint.
    if (/^SKEIN-[\d.]+-/.test(chain)) continue;
    const options = matches.matchAll(/( !)? (-\S+)(?: ([^-!\s]\S*))?/g);
    const conditions = [...options].map(([, not, option = "", value = ""]) => {
      const condition = parseOption(option, value.split(","));
      return not ? negate(condition) : condition;
    });
    // A target such as LOG acts like an empty chain.
    const action = targets.get(target) ?? { kind: verb === "g" ? "goto" : "jump", chain: target };
    const rules = chains.get(chain) ?? [];
    rules.push({ conditions, action });
    chains.set(chain, rules);
  }
  const other = chains.has("INPUT_ZONES") ? "firewalld" : "iptables";
  return {
    // A disabled ufw leaves its chains empty.
    manager: chains.has("ufw-before-input") ? "ufw" : other,
    table: "filter",
    entry: "INPUT",
    policy: /^-P INPUT DROP$/m.test(listing) ? "drop" : "accept",
    chains,
  };
}

function parseOption(option: string, values: readonly string[]): Condition {
  switch (option) {
    case "-m":
    case "--comment":
      return constant(true);
    case "-p":
      return matchProtocols(values);
    case "-i":
      return matchDevices(values);
    case "-d":
      return matchDestinations(values);
    case "--dport":
    case "--dports":
    case "--ports":
      return matchPorts(
        values.map((range) => {
          const [first = 0, last = first] = range.split(":").map(Number);
          return { first, last };
        }),
      );
    case "--state":
    case "--ctstate":
      return constant(values.includes("NEW"));
    case "--dst-type":
      return constant(values.includes("LOCAL"));
    default:
      return constant("some");
  }
}
