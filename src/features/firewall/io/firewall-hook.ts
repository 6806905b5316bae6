// Runs the operator's `--firewall-hook` program, which manages an external firewall.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { z } from "zod";
import type { FirewallPort } from "../../../api/contract/index.ts";
import { firewallPortSchema } from "../../../api/contract/network/firewall.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { sameValue } from "../../../model/state/index.ts";
import { readStateFile } from "../../../transport/io/state-file.ts";

const timeoutMs = 60_000;

type HookInput = {
  readonly node: string;
  /** All nodes of the cluster, for use as load balancer targets. */
  readonly nodes: readonly { readonly name: string; readonly address: string }[];
  readonly ports: readonly FirewallPort[];
};

/** Sends the hook the list of ports that should be open, whenever it changes. */
export class FirewallHook {
  readonly #program: string;
  readonly #file: string;
  /**
   * Every port that the hook may have opened, including in a failed run or under an earlier daemon.
   */
  #mayBeOpen: readonly FirewallPort[] = [];
  #lastSent: HookInput | undefined;

  constructor(program: string, file: string) {
    this.#program = program;
    this.#file = file;
    if (!existsSync(file)) return;
    const parse = (content: Buffer) => z.array(firewallPortSchema).parse(JSON.parse(`${content}`));
    this.#mayBeOpen = readStateFile(file, parse, "Remove it.");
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

  #run(input: string, signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const options = { signal, timeout: timeoutMs, killSignal: "SIGKILL" } as const;
    const child = execFile(this.#program, [], options, (error, _, stderr) => {
      if (error === null) return resolve();
      const outcome = error.killed ? "timed out after one minute" : (error.code ?? error.signal);
      const detail =
        stderr.trim().split("\n").at(-1)?.slice(0, 200) || "run it manually to see why";
      reject(
        new Error(
          `The firewall hook ${this.#program} failed (${outcome}): ${detail}. Fix the hook; the daemon keeps retrying.`,
        ),
      );
    });
    // The hook is not required to read its input.
    child.stdin?.on("error", () => undefined).end(`${input}\n`);
    return promise;
  }
}

/** Ignores `purpose`, so a port that moves to another service is neither closed nor reopened. */
function without(
  ports: readonly FirewallPort[],
  others: readonly FirewallPort[],
): readonly FirewallPort[] {
  const keyOf = (port: FirewallPort) =>
    `${port.protocol} ${port.address} ${port.first} ${port.last}`;
  const left = new Map(ports.map((port) => [keyOf(port), port]));
  for (const other of others) left.delete(keyOf(other));
  return [...left.values()];
}
