import { readFile } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { longestTimerMs } from "../../../../lib/io/system.ts";
import { iptablesRules, type Ruleset } from "../../iptables-rules.ts";
import {
  changing,
  isInForce,
  readSaved,
  removing,
  resolversIn,
  writing,
} from "../../iptables-script.ts";
import type { Wiring } from "../../wiring.ts";
import type { Firewall, RefusedPackets } from "./firewall.ts";

const retryPausesMs = [20, 80, 200];

const bridgeSetting = "/proc/sys/net/bridge/bridge-nf-call-iptables";
const blindToBridges =
  "Containers on this node can reach each other's bridge addresses regardless of their networks, " +
  "because iptables does not see bridged traffic. " +
  "Run: modprobe br_netfilter && sysctl -w net.bridge.bridge-nf-call-iptables=1";

/**
 * Opens the iptables backend, for hosts without nft. Changes nothing, and rejects if it is
 * unusable.
 */
export async function openIptables(resolver: string): Promise<Firewall> {
  // Name a table. Otherwise the legacy tool succeeds without privileges when none is loaded.
  await runTool("iptables-save", ["-t", "nat"]);
  return new Iptables(resolver);
}

class Iptables implements Firewall {
  readonly hasShortcuts = false;
  problems: readonly string[] = [];
  readonly #resolver: string;
  #written: Ruleset | undefined;
  #hasBridges = false;

  constructor(resolver: string) {
    this.#resolver = resolver;
  }

  async apply(wiring: Wiring): Promise<void> {
    const [written, wanted] = [this.#written, iptablesRules(wiring)];
    const inFull = () => rewrite((found) => writing(this.#resolver, wanted, found));
    this.forget();
    await (written === undefined ? inFull() : restore(changing(written, wanted)).catch(inFull));
    this.#written = wanted;
    this.#hasBridges = wiring.bridges.length > 0;
    await this.#examineBridges();
  }

  async isWhole(): Promise<boolean> {
    await this.#examineBridges();
    const found = await save().catch(() => undefined);
    if (found === undefined || this.#written === undefined) return false;
    return isInForce(this.#resolver, this.#written, found);
  }

  forget(): void {
    this.#written = undefined;
  }

  /** Denials are not counted: without sets, that would need a rule per container and address. */
  takeRefused(): Promise<readonly RefusedPackets[]> {
    return Promise.resolve([]);
  }

  async resolvers(): Promise<readonly string[]> {
    return resolversIn(await save());
  }

  async remove(resolver: string): Promise<void> {
    if (resolver === this.#resolver) this.forget();
    await rewrite((found) => removing(resolver, found));
  }

  async #examineBridges(): Promise<void> {
    const setting = await readFile(bridgeSetting, "utf8").catch(() => "0");
    this.problems = this.#hasBridges && setting.trim() === "0" ? [blindToBridges] : [];
  }
}

/** Retries, since another daemon may change the shared chain between the read and the write. */
async function rewrite(scriptFor: (found: Ruleset) => string): Promise<void> {
  for (const pauseMs of retryPausesMs) {
    try {
      return await restore(scriptFor(await save()));
    } catch {
      await delay(Math.min(pauseMs, longestTimerMs));
    }
  }
  await restore(scriptFor(await save()));
}

async function save(): Promise<Ruleset> {
  return readSaved(await runTool("iptables-save", []));
}

async function restore(script: string): Promise<void> {
  if (script !== "") await runTool("iptables-restore", ["--noflush", "--wait"], script);
}
