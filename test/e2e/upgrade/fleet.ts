// A five-node cluster under load, for rolling upgrade tests.

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { skein } from "../../../scripts/run.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { collect, TestHosts } from "../test-hosts.ts";
import { install } from "./packages.ts";

export const numbers = [1, 2, 3, 4, 5] as const;
const requestsPerSecond = 300;

/**
 * Uses keep-alive, like most servers, so the tunnels between nodes stay open. Responses are slow
 * enough that one is always in flight when a proxy is replaced.
 */
const server =
  'require("http").createServer((q, a) => q.resume().on("end", () => setTimeout(() => a.end("ok"), 20))).listen(80)';
const manifest = {
  name: "shop",
  services: {
    web: {
      image: "skein-test/web:1",
      command: ["/node", "-e", server],
      volumes: [
        `${process.execPath}:/node:ro`,
        ...["/lib", "/lib64"].map((path) => `${path}:${path}:ro`),
      ],
      ports: ["8080:80"],
      deploy: { replicas: numbers.length, placement: { max_replicas_per_node: 1 } },
    },
  },
};

/** Five hosts, each with its own copy of one build, and a service that runs on all of them. */
export class Fleet {
  readonly hosts: TestHosts;
  readonly watch: ClusterObserver;
  readonly #directory: string;

  private constructor(t: Test, hosts: TestHosts) {
    this.hosts = hosts;
    this.watch = new ClusterObserver(t, hosts, numbers);
    this.#directory = shortDirectory(t);
  }

  static async start(t: Test, built: string): Promise<Fleet> {
    const hosts = await TestHosts.start(numbers.length, {
      skein: "/var/lib/skein/installed/bin/skein",
    });
    t.teardown(() => hosts[Symbol.asyncDispose]());
    const fleet = new Fleet(t, hosts);
    for (const number of numbers) install(built, join(hosts.dataPath(number), "installed"));
    await fleet.watch.startCluster();
    const file = join(fleet.#directory, "shop.yaml");
    writeFileSync(file, JSON.stringify(manifest));
    const { status, stderr } = await hosts.skein(1, "up", "-f", file);
    if (status !== 0) throw new Error(stderr);
    return fleet;
  }

  /** Runs this checkout's `skein upgrade` on the real host, against the first node. */
  upgrade(...args: readonly string[]) {
    const env = {
      ...process.env,
      HOME: this.#directory,
      SKEIN_HOST: this.hosts.pathOf(1, "/run/skein/skein.sock"),
    };
    const child = spawn(skein, ["upgrade", "--watch=4s", ...args], { env });
    return Object.assign(collect(child), { child });
  }

  /** The nodes' versions, without build metadata. */
  async versions(): Promise<readonly string[]> {
    return (await this.watch.nodes(1)).map(({ version }) => version.replace(/\+\w+/, ""));
  }

  /** The role and version directory of each Skein process on a host. */
  async processes(number: number): Promise<readonly string[]> {
    const { stdout } = await this.hosts.execAsync(number, ["ps", "-eww", "-o", "args"]);
    const found = stdout.replaceAll(/\+\w+/g, "").matchAll(/([^/]+)\/dist\/\S+ (\w+)/g);
    return [...found].map(([, version, role]) => `${role} ${version}`).sort();
  }

  /**
   * Runs `work` under mixed load without client retries, and asserts that no request fails and no
   * container restarts.
   */
  async expectZeroDowntime<T>(t: Test, work: () => Promise<T>): Promise<T> {
    const before = await this.#containers();
    const load = this.hosts.startLoad({
      targets: numbers.map((number) => ({ host: this.hosts.address(number), port: 8080 })),
      intervalMs: 1_000 / requestsPerSecond,
      keepAlive: true,
      isMixed: true,
      timeoutMs: 15_000,
    });
    await load.started;
    const fromMs = performance.now();
    try {
      return await work();
    } finally {
      const expected = ((performance.now() - fromMs) / 1_000) * requestsPerSecond;
      const samples = await load.stop();
      t.ok(
        samples.length >= 0.98 * expected,
        `the load sustained ${requestsPerSecond} requests per second`,
      );
      const times = samples.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
      t.comment(
        `${samples.length} requests in ${samples.at(-1)?.atMs} ms, p99 ${times[Math.floor(times.length * 0.99)]} ms, at most ${times.at(-1)} ms`,
      );
      t.strictSame(
        samples.filter(({ status }) => status !== 200).slice(0, 10),
        [],
        "no request fails",
      );
      t.strictSame(await this.#containers(), before, "no container is touched");
    }
  }

  #containers() {
    const list =
      "docker inspect -f '{{.Id}} {{.State.StartedAt}} {{.State.Status}}' $(docker ps -aq)";
    return Promise.all(
      numbers.map(async (number) => {
        const { status, stdout, stderr } = await this.hosts.execAsync(number, ["sh", "-c", list]);
        if (status !== 0 || !stdout.includes(" running"))
          throw new Error(`no container is running on m${number}: ${stdout}${stderr}`);
        return stdout;
      }),
    );
  }
}
