// Clients outside a cluster of Debian hosts: HTTP load, HAProxy, and a writer to PostgreSQL.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Commit } from "../replication/databases.ts";
import { collect, type Sample } from "../test-hosts.ts";

export const webPort = 8080;

export class OutsideClients implements Disposable {
  readonly commits: Commit[] = [];
  /** When the floating address got another MAC address. */
  readonly addressMovesMs: number[] = [];
  readonly #wrapper: readonly string[];
  readonly #processes = new DisposableStack();

  /** `wrapper` runs a program on the hosts' network. */
  constructor(wrapper: readonly string[]) {
    this.#wrapper = wrapper;
  }

  /** Listens on loopback. It never retries, so only the readiness check protects requests. */
  startHaproxy(directory: string, nodes: readonly string[]): void {
    const file = join(directory, "haproxy.cfg");
    const lines = [
      "listen web",
      "mode http",
      `bind 127.0.0.1:${webPort}`,
      "maxconn 500",
      "retries 0",
      ...["connect", "client", "server"].map((kind) => `timeout ${kind} 30s`),
      "option httpchk GET /ready",
      ...nodes.map((node) => `server ${node} ${node}:${webPort} check port 7946`),
    ];
    writeFileSync(file, `${lines.join("\n")}\n`);
    this.#spawn("haproxy", "-q", "-db", "-f", file);
  }

  startWriter(address: string): void {
    const client = join(import.meta.dirname, "../replication/client.mjs");
    const { stdout } = this.#spawn(process.execPath, client, "0", "100", address, "postgres");
    createInterface(stdout).on("line", (line) => this.commits.push(JSON.parse(line)));
  }

  watchAddress(address: string): void {
    let holder: string | undefined;
    createInterface(this.#spawn("ip", "monitor", "neigh").stdout).on("line", (line) => {
      const mac = /lladdr (\S+)/.exec(line)?.[1];
      if (!line.startsWith(`${address} `) || mac === undefined || mac === holder) return;
      holder = mac;
      this.addressMovesMs.push(Date.now());
    });
  }

  /** Each request has its own connection. The result stops the load; its times are wall-clock. */
  async startLoad(host: string): Promise<() => Promise<readonly Sample[]>> {
    const job = { targets: [{ host, port: webPort }], intervalMs: 100, timeoutMs: 15_000 };
    const client = join(import.meta.dirname, "../http-client.mjs");
    const child = this.#spawn(process.execPath, client, JSON.stringify(job));
    const result = collect(child);
    await once(child.stdout, "data");
    const firstResponseMs = Date.now();
    return async () => {
      child.stdin.end();
      const samples: readonly Sample[] = JSON.parse((await result).stdout);
      const startMs =
        firstResponseMs - Math.min(...samples.map(({ atMs, tookMs }) => atMs + tookMs));
      return samples.map((sample) => ({ ...sample, atMs: startMs + sample.atMs }));
    };
  }

  #spawn(...argv: readonly string[]) {
    const child = spawn("env", [...this.#wrapper, ...argv]);
    this.#processes.defer(() => void child.kill());
    return child;
  }

  [Symbol.dispose](): void {
    this.#processes.dispose();
  }
}
