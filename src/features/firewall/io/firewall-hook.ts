// Runs the operator's `--firewall-hook` program, which manages an external firewall.

import { z } from "zod";
import type { FirewallPort } from "../../../api/contract/index.ts";
import { firewallPortSchema } from "../../../api/contract/network/firewall.ts";
import { deadline, messageOf } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { systemClock } from "../../../lib/io/system.ts";
import { sameValue } from "../../../model/state/index.ts";
import { readJsonStateFile } from "../../../transport/io/state-file.ts";

const timeoutMs = 60_000;

type HookNode = { readonly name: string; readonly address: string };

type HookInput = {
  readonly node: string;
  /** All members. A firewall must admit those that are down too, or they could not return. */
  readonly nodes: readonly HookNode[];
  /** The nodes that a load balancer should use. */
  readonly targets: readonly HookNode[];
  readonly ports: readonly FirewallPort[];
};

/** Sends the hook the list of ports that should be open, whenever it changes. */
export class FirewallHook {
  readonly #program: string;
  readonly #file: string;
  /**
   * Every port that the hook may have opened, including in a failed run or under an earlier daemon.
   */
  #mayBeOpen: readonly FirewallPort[];
  #lastSent: HookInput | undefined;

  constructor(program: string, file: string) {
    this.#program = program;
    this.#file = file;
    this.#mayBeOpen = readJsonStateFile(file, z.array(firewallPortSchema), "Remove it.") ?? [];
  }

  /** Rejects if the program fails. The next call then sends the changes again. */
  async notify(input: HookInput, signal: AbortSignal): Promise<void> {
    if (sameValue(input, this.#lastSent)) return;
    const open = without(input.ports, this.#lastSent?.ports ?? []);
    const close = without(this.#mayBeOpen, input.ports);
    this.#lastSent = undefined;
    this.#persist([...input.ports, ...close]);
    await this.#run(JSON.stringify({ version: 1, ...input, open, close }), signal);
    this.#persist(input.ports);
    this.#lastSent = input;
  }

  #persist(ports: readonly FirewallPort[]): void {
    if (!sameValue(ports, this.#mayBeOpen)) writeFileAtomicSync(this.#file, JSON.stringify(ports));
    this.#mayBeOpen = ports;
  }

  async #run(input: string, signal: AbortSignal): Promise<void> {
    const reason = new Error(`${this.#program} timed out after one minute`);
    using limit = deadline(systemClock, { timeoutMs, signal, reason });
    try {
      await runCommand([this.#program], {
        input: `${input}\n`,
        env: process.env,
        errorLine: "last",
        signal: limit.signal,
      });
    } catch (cause) {
      throw new Error(
        `The firewall hook failed: ${messageOf(cause)}. Fix the hook; the daemon keeps retrying.`,
        { cause },
      );
    }
  }
}

/** Ignores `purpose`, so a port that moves to another service is neither closed nor reopened. */
function without(
  ports: readonly FirewallPort[],
  others: readonly FirewallPort[],
): readonly FirewallPort[] {
  const keyOf = (port: FirewallPort) =>
    `${port.protocol} ${port.address} ${port.first} ${port.last} ${port.sources}`;
  const left = new Map(ports.map((port) => [keyOf(port), port]));
  for (const other of others) left.delete(keyOf(other));
  return [...left.values()];
}
