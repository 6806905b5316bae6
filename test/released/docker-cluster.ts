// Docker nodes on test hosts, each of which runs a release or this checkout.

import { rmSync } from "node:fs";
import { skein as ownSkein } from "../../scripts/run.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { maxClusterVersion } from "../../src/model/state/index.ts";
import { sharedMemoryPath, sharedPodFilesPath } from "../../src/node/paths.ts";
import { ClusterObserver, defaultSocket } from "../e2e/cluster-observer.ts";
import { shortDirectory, type TestScope } from "../e2e/directory.ts";
import { outputOf } from "../e2e/kubernetes/cluster.ts";
import { TestHosts } from "../e2e/test-hosts.ts";

/** Each host has its own /run, so this link selects the version of one host. */
const program = "/run/bin/skein";

/** Its nodes are m1, m2, … */
export class DockerCluster {
  readonly hosts: TestHosts;
  readonly watch: ClusterObserver;
  readonly numbers: readonly number[];
  /** Every host has it at /run/shared, so that stored paths are the same in each run. */
  readonly directory: string;
  readonly #nodeIds = new Set<string>();

  constructor(t: TestScope, hosts: TestHosts, numbers: readonly number[]) {
    this.hosts = hosts;
    this.numbers = numbers;
    this.watch = new ClusterObserver(t, hosts, numbers);
    this.directory = shortDirectory(t);
    t.teardown(async () => {
      await hosts[Symbol.asyncDispose]();
      // Test hosts share /dev/shm with the real host.
      for (const id of this.#nodeIds) {
        rmSync(sharedPodFilesPath(id), { recursive: true, force: true });
        rmSync(sharedMemoryPath(id), { recursive: true, force: true });
      }
    });
  }

  /** Boots one host for each `skein` program, but no daemon. They are torn down with the test. */
  static async boot(t: TestScope, programs: readonly string[]): Promise<DockerCluster> {
    const hosts = await TestHosts.start(programs.length, { skein: program });
    const numbers = programs.map((_, index) => index + 1);
    const cluster = new DockerCluster(t, hosts, numbers);
    for (const [index, skein] of programs.entries()) await cluster.prepare(index + 1, skein);
    return cluster;
  }

  /** Fills the /run of a host that has just booted. */
  async prepare(number: number, skein: string): Promise<void> {
    const setUp = `mkdir /run/bin /run/shared; mount --bind ${this.directory} /run/shared`;
    outputOf([setUp], await this.hosts.execAsync(number, ["sh", "-ec", setUp]));
    await this.install(number, skein);
  }

  /** Selects a host's CLI, and the daemon that it starts next. */
  async install(number: number, skein: string): Promise<void> {
    await this.sh(number, `ln -sf '${skein}' ${program}`);
  }

  /** Stops the daemons of these hosts, and then starts this checkout's. Containers keep running. */
  async upgrade(...numbers: readonly number[]): Promise<void> {
    await Promise.all(numbers.map((number) => this.hosts.signalDaemon(number, "SIGTERM")));
    for (const number of numbers) {
      await this.install(number, ownSkein);
      this.hosts.startDaemon(number);
    }
    await this.untilReady();
  }

  /** Starts a new cluster on all hosts. */
  async form(...flags: readonly string[]): Promise<void> {
    await this.watch.startCluster({ flags });
    await this.#noteNodeIds();
  }

  async untilReady(): Promise<void> {
    await this.watch.untilReady();
    await this.#noteNodeIds();
  }

  /** Waits until the leader has enabled this checkout's cluster version. */
  async untilVersionRaised(): Promise<void> {
    const api = createApiClient(socketTransport(this.hosts.pathOf(1, defaultSocket)));
    await this.until("the cluster version is raised", async () => {
      const { rulesInForce } = await api.call("askUpgrade", {
        params: { node: "m1" },
        body: { kind: "look" },
        signal: AbortSignal.timeout(60_000),
      });
      return rulesInForce === maxClusterVersion;
    });
  }

  /** Runs a script in the shared directory, and returns its output. Throws if it fails. */
  async sh(number: number, script: string): Promise<string> {
    const argv = ["sh", "-ec", `cd /run/shared; PATH=/run/bin:$PATH; ${script}`];
    return outputOf([script], await this.hosts.execAsync(number, argv));
  }

  /** After a timeout, the error has the cluster's own account of its state. */
  async until(what: string, test: () => Promise<boolean>): Promise<void> {
    const describe = () => this.sh(1, "skein status || true; skein ps || true");
    await this.watch.until(what, 60_000, test, { describe });
  }

  async #noteNodeIds(): Promise<void> {
    for (const { id } of await this.watch.nodes(1)) this.#nodeIds.add(id);
  }
}
