import type { ChildProcessWithoutNullStreams as Child } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { resolveNodePaths } from "../../../src/node/paths.ts";
import { openFileLogStorage } from "../../../src/raft/io/file-log-storage.ts";
import type { Actions, Setup } from "./outside-main.ts";

export const noPebble = existsSync("/usr/bin/pebble") ? undefined : "needs Debian's pebble";

/** Controls the ACME issuer, DNS server and HTTP clients of outside-main.ts. */
export class FakeInternet implements AsyncDisposable {
  readonly issuer: string;
  /** A hook program that sets records in that DNS server. */
  readonly dnsHook: string;
  /** The environment that a daemon needs to trust and reach the issuer. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #child: Child;
  readonly #ended: Promise<unknown>;
  readonly #waiting: ((value: never) => void)[] = [];

  constructor(setup: Setup, run: (argv: readonly string[]) => Child) {
    const { address, directory } = setup;
    this.issuer = `https://${address}:14000/dir`;
    this.environment = { NODE_EXTRA_CA_CERTS: join(directory, "issuer-ca.pem"), no_proxy: "*" };
    this.dnsHook = join(directory, "dns-hook");
    const hook = `cd ${directory}; if [ "$1" = present ]; then printf %s "$3" > "$2"; else rm "$2"; fi`;
    writeFileSync(this.dnsHook, `#!/bin/sh\n${hook}\n`, { mode: 0o755 });
    const main = join(import.meta.dirname, "outside-main.ts");
    this.#child = run([process.execPath, main, JSON.stringify(setup)]);
    this.#child.stderr.pipe(process.stderr);
    this.#ended = once(this.#child, "exit");
    createInterface({ input: this.#child.stdout }).on("line", (line) => {
      const [id, value]: [number, never] = JSON.parse(line);
      this.#waiting[id]?.(value);
    });
  }

  call<Name extends keyof Actions>(name: Name, ...args: Parameters<Actions[Name]>) {
    return new Promise<Awaited<ReturnType<Actions[Name]>>>((resolve, reject) => {
      const id = this.#waiting.push(resolve) - 1;
      this.#child.stdin.write(`${JSON.stringify([id, name, args])}\n`);
      void this.#ended.then(() => reject(new Error("outside-main.ts has exited")));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.stdin.end();
    await this.#ended;
  }
}

/** Writes the Raft log's entries to a searchable file, since the log itself is masked on disk. */
export async function unmaskedLog(dataDirectory: string, directory: string): Promise<string> {
  cpSync(resolveNodePaths(dataDirectory).log, directory, { recursive: true });
  await using log = await openFileLogStorage({ directory, onFatal: () => undefined });
  const entries = log.entries({ from: log.firstIndex(), to: log.lastIndex(), maxBytes: 2 ** 30 });
  const bytes = Buffer.concat(entries.map(({ data }) => data));
  if (!bytes.includes("BEGIN CERTIFICATE")) throw new Error("the log has no certificates");
  writeFileSync(join(directory, "unmasked"), bytes);
  return join(directory, "unmasked");
}

export function filesIn(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
}

/**
 * Returns the files that hold a P-256 private key as PEM or DER, except the node's two membership
 * files.
 */
export function filesWithKeys(files: readonly string[]): readonly string[] {
  const start = Buffer.from("308187020100301306072a8648ce3d020106", "hex");
  const forms = [start, start.toString("base64"), "PRIVATE KEY"];
  return files
    .filter((file) => !/\/(?:credentials|cluster-key)\.json$/.test(file) && existsSync(file))
    .filter((file) => forms.some((form) => readFileSync(file).includes(form)));
}
