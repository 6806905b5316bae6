import { type ChildProcessWithoutNullStreams, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { collect } from "../test-hosts.ts";

export const probeImage = "skein-test/probe:1";

/** The probe is built against each C library, and named after it. */
export const compilers = { musl: "musl-gcc", glibc: "gcc" } as const;
export const libraries = ["musl", "glibc"] as const;

export function buildProbes(folder: string): void {
  mkdirSync(folder);
  for (const library of libraries) {
    const files = ["-o", join(folder, library), join(import.meta.dirname, "probe.c")];
    execFileSync(compilers[library], ["-static", "-pthread", ...files], { stdio: "pipe" });
  }
}

/** Returns a service that runs a probe.c command, with one replica on each of the given nodes. */
export function probeService(command: string, on: readonly number[], more: object = {}): object {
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
  /** Wall clock start time. */
  readonly atMs: number;
  readonly tookMs: number;
  readonly error?: string;
  /**
   * The responder's label and `SKEIN_TASK_ADDRESS`, and the source address and text that it
   * received.
   */
  readonly by?: string;
  readonly task?: string;
  readonly from?: string;
  readonly text?: string;
};

export function parseExchanges(output: string): readonly Exchange[] {
  return (output.match(/\{"atMs".*\}/g) ?? []).map((line) => JSON.parse(line));
}

export function failures(exchanges: readonly Exchange[]): readonly Exchange[] {
  return exchanges.filter(({ error }) => error !== undefined);
}

type Open = (argv: readonly string[]) => ChildProcessWithoutNullStreams;

/** Resolves names and opens connections from inside a container or on a host. */
export class Probe {
  readonly #open: Open;
  readonly #folder: string;

  /** `folder` is the directory of the probe binaries in that environment. */
  constructor(open: Open, folder = "/") {
    this.#open = open;
    this.#folder = folder;
  }

  /** Runs a program and returns its output. */
  async run(...argv: readonly string[]): Promise<string> {
    const { stdout, stderr } = await collect(this.#open(argv));
    return (stdout + stderr).trim();
  }

  /** Maps each name to its sorted, comma-separated addresses, or to the error. */
  async resolve(names: readonly string[], program = "musl"): Promise<Record<string, string>> {
    const lines = (await this.run(join(this.#folder, program), "resolve", ...names)).split("\n");
    return Object.fromEntries(lines.map((line, i) => [names[i], line.split(",").sort().join()]));
  }

  /** Throws unless the name has exactly one address. */
  async address(name: string): Promise<string> {
    const { [name]: found = "" } = await this.resolve([name]);
    if (!/^[\d.]+$/.test(found)) throw new Error(`${name}: ${found}`);
    return found;
  }

  async connect(target: string, protocol: Protocol = "tcp", text = "hello"): Promise<Exchange> {
    const output = await this.run(...this.#probe("call", protocol, ...target.split(":"), text));
    const [exchange] = parseExchanges(output);
    if (exchange === undefined)
      throw new Error(`the probe reported no connection to ${target}: ${output}`);
    return exchange;
  }

  /** Opens TCP connections in sequence. */
  async connectMany(target: string, count: number): Promise<readonly Exchange[]> {
    const one = ["then", "call", "tcp", ...target.split(":"), "hello"];
    const all = Array.from({ length: count }, () => one).flat();
    const output = await this.run(...this.#probe(...all.slice(1)));
    if (parseExchanges(output).length < count) throw new Error(`too few connections: ${output}`);
    return parseExchanges(output);
  }

  /** Opens one socket for several exchanges. */
  hold(target: string, protocol: Protocol): Disposable & { send(text: string): Promise<Exchange> } {
    const child = this.#open(this.#probe("hold", protocol, ...target.split(":")));
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    return {
      send: async (text) => {
        child.stdin.write(`${text}\n`);
        const { value } = await lines.next();
        if (value === undefined) throw new Error(`the probe that held ${target} has exited`);
        return JSON.parse(value);
      },
      [Symbol.dispose]: () => void child.stdin.end(),
    };
  }

  /** Resolves and connects at an interval, from before an action starts until it ends. */
  async connectDuring(
    target: string,
    action: () => Promise<unknown>,
    intervalMs = 50,
  ): Promise<readonly Exchange[]> {
    const child = this.#open(this.#probe("repeat", ...target.split(":"), `${intervalMs}`, "-"));
    const result = collect(child);
    await Promise.race([once(child.stdout, "data"), result]);
    await action().finally(() => child.stdin.end());
    const { status, stdout, stderr } = await result;
    if (status !== 0) throw new Error(`the probe exited with ${status}: ${stderr}`);
    return parseExchanges(stdout);
  }

  #probe(...args: readonly string[]): readonly string[] {
    return [join(this.#folder, "musl"), ...args];
  }
}
