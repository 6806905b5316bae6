import { runTool } from "../../../../lib/io/run-tool.ts";
import { bridgeTable, ipTable, refusedSet, resolverOfTable, tableNameOf } from "../../nft-rules.ts";
import { type NftTable, removalOf, scriptOf } from "../../nft-script.ts";
import type { Wiring } from "../../wiring.ts";
import type { Firewall, RefusedPackets } from "./firewall.ts";

type Abilities = Readonly<Record<"hasTimeouts" | "hasBridges" | "hasShortcuts", boolean>>;

/**
 * Opens the nftables backend of service discovery. Rejects if `nft` or the kernel lacks a feature.
 */
export async function openNftables(resolver: string): Promise<Firewall> {
  await runTool("nft", ["list", "tables"]);
  const sample = sampleWiring(resolver);
  const check = (table: NftTable) => nft(scriptOf(undefined, table), ["--check"]);
  const passes = (table: NftTable) =>
    check(table).then(
      () => true,
      () => false,
    );
  const [hasTimeouts, hasBridges, hasShortcuts] = await Promise.all([
    passes(ipTable(sample)),
    passes(bridgeTable(sample)),
    letsContainersMeet(),
  ]);
  if (!hasTimeouts) await check(ipTable(sample, { hasTimeouts }));
  return new Nftables(resolver, { hasTimeouts, hasBridges, hasShortcuts });
}

/** Returns a plan with one rule of each kind, for feature detection. */
function sampleWiring(resolver: string): Wiring {
  const one = [resolver];
  return {
    range: `${resolver}/32`,
    resolver,
    bridges: [],
    subnets: one,
    doors: [],
    containers: [],
    circles: [{ members: one, addresses: one, neighbours: one }],
    shortcuts: [{ address: resolver, port: 1, targets: one, of: 2 }],
    expects: "internal",
  };
}

/** An engine with `icc: false` drops all traffic between its containers. */
async function letsContainersMeet(): Promise<boolean> {
  const rules = await runTool("iptables-save", ["-t", "filter"]).catch(() => "");
  return !/^-A \S+ -i (docker0|br-\S+) -o \1 -j DROP$/m.test(rules);
}

export function nft(lines: readonly string[], flags: readonly string[] = []): Promise<string> {
  return runTool("nft", [...flags, "--file", "-"], `${lines.join("\n")}\n`);
}

class Nftables implements Firewall {
  readonly hasShortcuts: boolean;
  readonly problems: readonly string[];
  readonly #table: string;
  readonly #can: Abilities;
  #written: readonly NftTable[] = [];

  constructor(resolver: string, can: Abilities) {
    this.#table = tableNameOf(resolver);
    this.#can = can;
    this.hasShortcuts = can.hasShortcuts;
    this.problems = can.hasBridges
      ? []
      : [
          "This kernel has no nftables bridge support, so containers on this node are not isolated at their bridge addresses. Run: modprobe br_netfilter",
        ];
  }

  async apply(all: Wiring): Promise<void> {
    const wiring = this.hasShortcuts ? all : { ...all, shortcuts: [], soleTargets: [] };
    const tables = [
      ipTable(wiring, this.#can),
      ...(this.#can.hasBridges ? [bridgeTable(wiring)] : []),
    ];
    const before = this.#written;
    const lines = tables.flatMap((table, i) => scriptOf(before[i], table));
    if (lines.length === 0) return;
    this.forget();
    try {
      await nft(lines);
      this.#written = tables;
    } catch (error) {
      if (before.length === 0) throw error;
      // The rules were changed externally, so the diff did not apply. Write them in full.
      await this.apply(all);
    }
  }

  /** All rules share a table with the redirects, so the probe covers them. */
  async isWhole(): Promise<boolean> {
    return this.#written.length > 0;
  }

  forget(): void {
    this.#written = [];
  }

  async takeRefused(): Promise<readonly RefusedPackets[]> {
    const set = ["set", "ip", this.#table, refusedSet];
    const listed = await runTool("nft", ["list", ...set]);
    const refused = [...listed.matchAll(/([\d.]+) \. ([\d.]+) counter packets (\d+)/g)];
    if (refused.length > 0) await runTool("nft", ["flush", ...set]);
    return refused.map(([, from = "", to = "", count]) => ({ from, to, count: Number(count) }));
  }

  async resolvers(): Promise<readonly string[]> {
    const listed = await runTool("nft", ["list", "tables", "ip"]);
    return [...listed.matchAll(/^table ip (\S+)/gm)].flatMap(
      ([, name = ""]) => resolverOfTable(name) ?? [],
    );
  }

  async remove(resolver: string): Promise<void> {
    const families = this.#can.hasBridges ? ["ip", "bridge"] : ["ip"];
    await nft(families.flatMap((family) => removalOf(`${family} ${tableNameOf(resolver)}`)));
  }
}
