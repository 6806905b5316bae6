import {
  type Chains,
  chainName,
  type IptablesTable,
  iptablesTables,
  isAddressChain,
  parseChainOwner,
  type Ruleset,
  sharedChain,
} from "./iptables-rules.ts";

/** Parses `iptables-save` output and generates scripts for `iptables-restore --noflush`. */

/** The built-in chains whose first rule jumps to the shared chain. */
const hooks = { mangle: ["FORWARD"], nat: ["PREROUTING", "OUTPUT"], filter: ["INPUT"] } as const;
const toShared = `-j ${sharedChain}`;

export function parseIptablesSave(saved: string): Ruleset {
  const sections = saved.split(/^\*/m);
  const read = (table: IptablesTable) => {
    const text = sections.find((section) => section.startsWith(`${table}\n`)) ?? "";
    const chains = new Map(
      text.match(/(?<=^:)\S+/gm)?.map((name): [string, string[]] => [name, []]),
    );
    for (const [, name = "", rule = ""] of text.matchAll(/^-A (\S+) (.*)$/gm)) {
      chains.get(name)?.push(rule.trim());
    }
    return chains;
  };
  return { mangle: read("mangle"), nat: read("nat"), filter: read("filter") };
}

export function listResolvers(actual: Ruleset): readonly string[] {
  const chains = iptablesTables.flatMap((table) => [...actual[table].keys()]);
  return [...new Set(chains.flatMap((chain) => parseChainOwner(chain) ?? []))];
}

/** The number of rules in each chain. */
export type RuleCounts = Readonly<Record<IptablesTable, ReadonlyMap<string, number>>>;

/** Counts the rules once `after` is written, whole or as an update from `base.before`. */
export function countRules(
  after: Ruleset,
  base?: { readonly counts: RuleCounts; readonly before: Ruleset },
): RuleCounts {
  const count = (table: IptablesTable) => {
    const countOmitted = (name: string) =>
      (base?.counts[table].get(name) ?? 0) - (base?.before[table].get(name)?.length ?? 0);
    return new Map(
      [...after[table]].map(([name, { length }]) => [name, countOmitted(name) + length]),
    );
  };
  return { mangle: count("mangle"), nat: count("nat"), filter: count("filter") };
}

/** Whether the rules are installed. Compares counts, since iptables normalizes the rule text. */
export function isRulesetInstalled(
  resolver: string,
  desired: RuleCounts,
  actual: Ruleset,
): boolean {
  return iptablesTables.every((table) => {
    const chains = actual[table];
    return (
      hooks[table].every((hook) => chains.get(hook)?.[0] === toShared) &&
      jumpRules(resolver).every((link) => chains.get(sharedChain)?.includes(link)) &&
      desired[table].entries().every(([name, length]) => chains.get(name)?.length === length)
    );
  });
}

/** Returns a script that replaces a resolver's rules and puts them before other programs' rules. */
export function formatInstallScript(resolver: string, desired: Ruleset, actual: Ruleset): string {
  const [first, last] = jumpRules(resolver);
  return formatScript((table) => {
    const chains = actual[table];
    const stale = ownChains(resolver, chains).filter((name) => !desired[table].has(name));
    return [
      // Declaring the chain would flush it if another daemon has just created it. `-N` fails
      // instead.
      ...(chains.has(sharedChain) ? [] : [`-N ${sharedChain}`]),
      ...deleteRules(chains, sharedChain, [first, last]),
      ...replaceChains([...desired[table]], stale),
      `-I ${sharedChain} ${first}`,
      `-A ${sharedChain} ${last}`,
      ...hooks[table]
        .filter((hook) => chains.get(hook)?.[0] !== toShared)
        .flatMap((hook) => [...deleteRules(chains, hook, [toShared]), `-I ${hook} ${toShared}`]),
    ];
  });
}

/**
 * Returns a script that edits address chains rule by rule, and rewrites the other changed chains.
 * It is empty if nothing differs.
 */
export function formatUpdateScript(before: Ruleset, after: Ruleset): string {
  return formatScript((table) => {
    const old = before[table];
    const changed = [...after[table]].filter(
      ([name, rules]) => old.get(name)?.join("\n") !== rules.join("\n"),
    );
    const { edited = [], replaced = [] } = Object.groupBy(changed, ([name]) =>
      old.has(name) && isAddressChain(table, name) ? "edited" : "replaced",
    );
    return [
      ...replaceChains(
        replaced,
        [...old.keys()].filter((name) => !after[table].has(name)),
      ),
      ...edited.flatMap(([name, rules]) => editChain(name, new Set(old.get(name)), new Set(rules))),
    ];
  });
}

function editChain(name: string, before: ReadonlySet<string>, after: ReadonlySet<string>) {
  return [
    ...[...before.difference(after)].map((rule) => `-D ${name} ${rule}`),
    ...[...after.difference(before)].map((rule) => `-A ${name} ${rule}`),
  ];
}

/** Returns a script that removes a resolver's chains, and the shared chain if no other uses it. */
export function formatRemovalScript(resolver: string, actual: Ruleset): string {
  return formatScript((table) => {
    const chains = actual[table];
    const unlinking = deleteRules(chains, sharedChain, jumpRules(resolver));
    const own = [...unlinking, ...replaceChains([], ownChains(resolver, chains))];
    if (chains.get(sharedChain)?.length !== unlinking.length) return own;
    const unhooking = hooks[table].flatMap((hook) => deleteRules(chains, hook, [toShared]));
    return [...own, ...unhooking, `-X ${sharedChain}`];
  });
}

function jumpRules(resolver: string): readonly [string, string] {
  return [`-j ${chainName(resolver, "FIRST")}`, `-j ${chainName(resolver, "LAST")}`];
}

function ownChains(resolver: string, chains: Chains): readonly string[] {
  return [...chains.keys()].filter((name) => parseChainOwner(name) === resolver);
}

function deleteRules(chains: Chains, chain: string, rules: readonly string[]): readonly string[] {
  const present = chains.get(chain)?.filter((rule) => rules.includes(rule)) ?? [];
  return present.map((rule) => `-D ${chain} ${rule}`);
}

/** Declaring a chain creates or flushes it. */
function replaceChains(
  chains: readonly (readonly [string, readonly string[]])[],
  stale: readonly string[],
): readonly string[] {
  return [
    ...[...chains.map(([name]) => name), ...stale].map((name) => `:${name} - [0:0]`),
    ...chains.flatMap(([name, rules]) => rules.map((rule) => `-A ${name} ${rule}`)),
    ...stale.map((name) => `-X ${name}`),
  ];
}

function formatScript(buildLines: (table: IptablesTable) => readonly string[]): string {
  const parts = iptablesTables.map((table) => {
    const lines = buildLines(table);
    return lines.length === 0 ? "" : `*${table}\n${lines.join("\n")}\nCOMMIT\n`;
  });
  return parts.join("");
}
