import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { z } from "zod";
import type { OpenPort } from "../../../api/contract/index.ts";
import { openPortSchema } from "../../../api/contract/network/firewall.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { sameValue } from "../../../model/state/index.ts";
import { readWhole } from "../../../transport/io/state-file.ts";

const timeoutMs = 60_000;

type Listing = {
  readonly node: string;
  /** All of the cluster: the targets of a load balancer. */
  readonly nodes: readonly { readonly name: string; readonly address: string }[];
  readonly ports: readonly OpenPort[];
};

/** Tells a program of the machine's owner which ports are to be open, whenever that changes. */
export class FirewallHook {
  readonly #program: string;
  readonly #file: string;
  /** All that it may have opened: also by a call that failed half way, or of an earlier daemon. */
  #mayBeOpen: readonly OpenPort[] = [];
  #told: Listing | undefined;

  constructor(program: string, file: string) {
    this.#program = program;
    this.#file = file;
    if (!existsSync(file)) return;
    const parse = (content: Buffer) => z.array(openPortSchema).parse(JSON.parse(`${content}`));
    this.#mayBeOpen = readWhole(file, parse, "Remove it.");
  }

  /** Rejects when the program fails; the next call makes up for it. */
  async tell(listing: Listing, signal: AbortSignal): Promise<void> {
    if (sameValue(listing, this.#told)) return;
    const open = without(listing.ports, this.#told?.ports ?? []);
    const close = without(this.#mayBeOpen, listing.ports);
    this.#told = undefined;
    this.#note([...listing.ports, ...close]);
    await this.#run(JSON.stringify({ version: 1, ...listing, open, close }), signal);
    this.#note(listing.ports);
    this.#told = listing;
  }

  #note(ports: readonly OpenPort[]): void {
    if (!sameValue(ports, this.#mayBeOpen)) writeFileAtomicSync(this.#file, JSON.stringify(ports));
    this.#mayBeOpen = ports;
  }

  #run(input: string, signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const options = { signal, timeout: timeoutMs, killSignal: "SIGKILL" } as const;
    const child = execFile(this.#program, [], options, (error, _, stderr) => {
      if (error === null) return resolve();
      const how = error.killed ? "no end within a minute" : (error.code ?? error.signal);
      const said = stderr.trim().split("\n").at(-1)?.slice(0, 200) || "run it by hand to see why";
      reject(new Error(`The firewall hook ${this.#program} fails (${how}): ${said}`));
    });
    // It need not read what it is told.
    child.stdin?.on("error", () => undefined).end(`${input}\n`);
    return promise;
  }
}

/** A port that only passes to another service is neither closed nor opened. */
function without(ports: readonly OpenPort[], others: readonly OpenPort[]): readonly OpenPort[] {
  const keyOf = (port: OpenPort) => `${port.protocol} ${port.address} ${port.first} ${port.last}`;
  const left = new Map(ports.map((port) => [keyOf(port), port]));
  for (const other of others) left.delete(keyOf(other));
  return [...left.values()];
}
