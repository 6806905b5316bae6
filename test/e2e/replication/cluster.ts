// Three hosts with ext4 disks that can lose power, and only the cluster port open.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { findMissingSupport } from "../../../src/features/replication/io/btrfs/host-support.ts";
import { ClusterObserver, defaultSocket } from "../cluster-observer.ts";
import { shortDirectory, type TestScope } from "../directory.ts";
import { allowVrrp, denyAllBut } from "../firewall.ts";
import { buildImage } from "../images/build.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { type CommandResult, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

export const databaseImage = "skein-test/databases:1";
export const numbers: readonly number[] = [1, 2, 3];
export const daemonFlags: readonly string[] = ["--runtime=docker"];

/** Why this host cannot run a {@link StorageCluster}, or false. */
export const skip: string | false =
  testHostsUnavailable() ?? (await findMissingSupport(true, new AbortController())) ?? false;

type Options = {
  /** The disks are sparse. */
  readonly diskSize?: string;
  /** For timings. A power loss then keeps the writes that were not synced. */
  readonly usesHostDisk?: boolean;
  /** With `usesHostDisk`: each engine has a disk of its own. */
  readonly engineDiskSize?: string;
  /** This host accepts no connections at all. */
  readonly dialOutOnly?: number;
  /** Besides the cluster port. */
  readonly openPorts?: readonly number[];
  /** For a floating address. */
  readonly allowsVrrp?: boolean;
  /** The program that the hosts run. */
  readonly skein?: string;
};

/** Its nodes are m1, m2 and m3. `SKEIN_LOGS=DIRECTORY` keeps their daemons' logs. */
export class StorageCluster {
  readonly hosts: TestHosts;
  readonly watch: ClusterObserver;
  readonly directory: string;
  /** The hosts that have power. */
  readonly running = new Set(numbers);
  /** Commands avoid these hosts. Add one that the test cuts off or freezes. */
  readonly avoided = new Set<number>();
  readonly #options: Options;

  constructor(t: TestScope, hosts: TestHosts, options: Options) {
    this.hosts = hosts;
    this.watch = new ClusterObserver(t, hosts, numbers);
    this.directory = shortDirectory(t);
    this.#options = options;
  }

  /** Starts a cluster that is torn down with the test. */
  static async start(t: TestScope, options: Options = {}): Promise<StorageCluster> {
    const hosts = await TestHosts.start(numbers.length, {
      ...(options.skein && { skein: options.skein }),
      ...(options.engineDiskSize && { engineDiskSize: options.engineDiskSize }),
      ...(!options.usesHostDisk && { diskSize: options.diskSize ?? "12G" }),
    });
    t.teardown(async () => {
      await using _hosts = hosts;
      const logs = process.env["SKEIN_LOGS"];
      if (logs) for (const n of numbers) writeFileSync(join(logs, `m${n}.log`), hosts.daemonLog(n));
    });
    const cluster = new StorageCluster(t, hosts, options);
    const archive = join(cluster.directory, "image.tar");
    buildImage(databaseImage, cluster.directory);
    execFileSync("docker", ["save", "--output", archive, databaseImage]);
    for (const number of numbers) cluster.#closePorts(number);
    const load = `docker load --input ${archive}; sync -f /var/lib/skein`;
    await Promise.all([
      cluster.watch.startCluster({ flags: daemonFlags, members: [1] }),
      ...numbers.map((number) => cluster.sh(number, load)),
    ]);
    await cluster.watch.joinCluster([1], [2, 3], { flags: daemonFlags });
    return cluster;
  }

  /** The host that commands go to. */
  get target(): number {
    return numbers.find((number) => this.running.has(number) && !this.avoided.has(number)) ?? 1;
  }

  /** For polling, which through the CLI would cost a process each time. */
  api(number = this.target): ApiClient {
    return createApiClient(socketTransport(this.hosts.pathOf(number, defaultSocket)));
  }

  /** Runs the CLI. `words` is split at spaces. */
  trySkein(words: string): Promise<CommandResult> {
    return this.hosts.skein(this.target, ...words.split(" "));
  }

  /** Returns the CLI's output, and throws if it fails. */
  async skein(words: string): Promise<string> {
    return outputOf([words], await this.trySkein(words));
  }

  async sh(number: number, script: string): Promise<string> {
    return outputOf([script], await this.hosts.execAsync(number, ["sh", "-ec", script]));
  }

  /** After a timeout, the error has the cluster's own account of its state. */
  async until(
    what: string,
    test: () => boolean | Promise<boolean>,
    timeoutMs = 120_000,
  ): Promise<void> {
    const describe = async () => {
      const views = await Promise.all(
        ["status", "ps", "volume ls"].map((words) => this.trySkein(words)),
      );
      return views.map(({ stdout, stderr }) => stdout + stderr).join("\n");
    };
    await this.watch.until(what, timeoutMs, test, { describe });
  }

  async startDaemon(number: number): Promise<void> {
    this.hosts.startDaemon(number, ...daemonFlags);
    await this.until(
      `m${number} responds`,
      async () => (await this.watch.nodes(number)).length > 0,
    );
  }

  /** Whatever the host has not synced is lost. */
  async cutPower(number: number): Promise<void> {
    this.running.delete(number);
    await this.hosts.kill(number);
  }

  /** `beforeDaemon` runs once the engine is up. */
  async boot(number: number, beforeDaemon?: () => unknown): Promise<void> {
    await this.hosts.start(number);
    this.#closePorts(number);
    await beforeDaemon?.();
    await this.startDaemon(number);
    this.running.add(number);
  }

  #closePorts(number: number): void {
    const { dialOutOnly, openPorts = [] } = this.#options;
    denyAllBut(this.hosts, number, number === dialOutOnly ? [] : [7946, ...openPorts]);
    if (this.#options.allowsVrrp) allowVrrp(this.hosts, number);
  }
}
