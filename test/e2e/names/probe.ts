import { type ChildProcessWithoutNullStreams, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { collect } from "../machines.ts";

export const probeImage = "skein-test/probe:1";

/** The probe is built with each C library, and named after it. */
export const compilers = { musl: "musl-gcc", glibc: "gcc" } as const;
export const libraries = ["musl", "glibc"] as const;

export function buildProbes(folder: string): void {
  mkdirSync(folder);
  for (const library of libraries) {
    const files = ["-o", join(folder, library), join(import.meta.dirname, "probe.c")];
    execFileSync(compilers[library], ["-static", "-pthread", ...files], { stdio: "pipe" });
  }
}

/** A service that runs a command of probe.c, with one replica on each of these machines. */
export function probing(command: string, on: readonly number[], more: object = {}): object {
  return {
    image: probeImage,
    command: `/musl ${command}`,
    "x-machines": on.map((number) => `m${number}`),
    deploy: { replicas: on.length, update_config: { monitor: "0s" } },
    ...more,
  };
}

type Protocol = "tcp" | "udp";

export type Exchange = {
  /** When it began, by the wall clock. */
  readonly atMs: number;
  readonly tookMs: number;
  readonly error?: string;
  /** The label of who answered, its `SKEIN_TASK_ADDRESS`, whom it saw and what it heard. */
  readonly by?: string;
  readonly task?: string;
  readonly from?: string;
  readonly text?: string;
};

export function exchangesIn(output: string): readonly Exchange[] {
  return (output.match(/\{"atMs".*\}/g) ?? []).map((line) => JSON.parse(line));
}

export function failures(exchanges: readonly Exchange[]): readonly Exchange[] {
  return exchanges.filter(({ error }) => error !== undefined);
}

type Open = (argv: readonly string[]) => ChildProcessWithoutNullStreams;

/** A container or a machine from which names are asked for and calls are made. */
export class Probe {
  readonly #open: Open;
  readonly #folder: string;

  /** `folder`: where the probes are, there. */
  constructor(open: Open, folder = "/") {
    this.#open = open;
    this.#folder = folder;
  }

  /** What any program prints there. */
  async run(...argv: readonly string[]): Promise<string> {
    const { stdout, stderr } = await collect(this.#open(argv));
    return (stdout + stderr).trim();
  }

  /** By name: its addresses in order with commas between them, or why it has none. */
  async resolve(names: readonly string[], program = "musl"): Promise<Record<string, string>> {
    const lines = (await this.run(join(this.#folder, program), "resolve", ...names)).split("\n");
    return Object.fromEntries(lines.map((line, i) => [names[i], line.split(",").sort().join()]));
  }

  /** Throws unless the name has exactly one. */
  async address(name: string): Promise<string> {
    const { [name]: found = "" } = await this.resolve([name]);
    if (!/^[\d.]+$/.test(found)) throw new Error(`${name}: ${found}`);
    return found;
  }

  async call(target: string, protocol: Protocol = "tcp", text = "hello"): Promise<Exchange> {
    const output = await this.run(...this.#probe("call", protocol, ...target.split(":"), text));
    const [exchange] = exchangesIn(output);
    if (exchange === undefined) throw new Error(`the probe did not call ${target}: ${output}`);
    return exchange;
  }

  /** One after the other, by TCP. */
  async calls(target: string, count: number): Promise<readonly Exchange[]> {
    const one = ["then", "call", "tcp", ...target.split(":"), "hello"];
    const all = Array.from({ length: count }, () => one).flat();
    const output = await this.run(...this.#probe(...all.slice(1)));
    if (exchangesIn(output).length < count) throw new Error(`too few calls: ${output}`);
    return exchangesIn(output);
  }

  /** One socket, kept for all that is said. */
  hold(target: string, protocol: Protocol): Disposable & { say(text: string): Promise<Exchange> } {
    const child = this.#open(this.#probe("hold", protocol, ...target.split(":")));
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    return {
      say: async (text) => {
        child.stdin.write(`${text}\n`);
        const { value } = await lines.next();
        if (value === undefined) throw new Error(`the probe that held ${target} has ended`);
        return JSON.parse(value);
      },
      [Symbol.dispose]: () => void child.stdin.end(),
    };
  }

  /** A look-up and a new connection at an interval, from before something happens to its end. */
  async callsDuring(
    target: string,
    what: () => Promise<unknown>,
    intervalMs = 50,
  ): Promise<readonly Exchange[]> {
    const child = this.#open(this.#probe("repeat", ...target.split(":"), `${intervalMs}`, "-"));
    const result = collect(child);
    await Promise.race([once(child.stdout, "data"), result]);
    await what().finally(() => child.stdin.end());
    const { status, stdout, stderr } = await result;
    if (status !== 0) throw new Error(`the probe ended with ${status}: ${stderr}`);
    return exchangesIn(stdout);
  }

  #probe(...args: readonly string[]): readonly string[] {
    return [join(this.#folder, "musl"), ...args];
  }
}
