import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { shortDirectory } from "../directory.ts";
import { type CommandResult, Machines, machinesUnavailable, neighbour } from "../machines.ts";
import { Watch } from "../watch.ts";
import { outsidePort, resolvConf } from "./outside.ts";
import { buildProbes, compilers, Probe, probeImage } from "./probe.ts";

export const numbers = [1, 2, 3] as const;

/** Why there can be no {@link Cluster} here; undefined when there can. */
export function clusterUnavailable(): string | undefined {
  const tools = [...Object.values(compilers), "nft", "iptables", "tcpdump"];
  const missing = tools.find((tool) => spawnSync("which", [tool]).status !== 0);
  return machinesUnavailable() ?? (missing && `needs ${missing}`);
}

type ClusterOptions = {
  readonly skein?: string;
  /** The flags of the first daemon. By default it leaves port 80 to others. */
  readonly firstDaemon?: readonly string[];
};

/** Three machines that have the probe's image, with a name server and a probe as their neighbours. */
export class Cluster {
  readonly machines: Machines;
  readonly watch: Watch;
  readonly directory: string;
  /** The folder of the probes, on all machines. */
  readonly probes: string;

  constructor(t: Test, machines: Machines, directory: string) {
    this.machines = machines;
    this.watch = new Watch(t, machines, numbers);
    this.directory = directory;
    this.probes = join(directory, "probes");
  }

  /** It ends with the test. */
  static async start(
    t: Test,
    { firstDaemon = ["--http-port=8000"], ...options }: ClusterOptions = {},
  ): Promise<Cluster> {
    const directory = shortDirectory(t);
    const machines = await Machines.start(numbers.length, { ...options, resolvConf });
    t.teardown(() => machines[Symbol.asyncDispose]());
    const cluster = new Cluster(t, machines, directory);
    machines.startDaemon(1, ...firstDaemon);
    buildProbes(cluster.probes);
    for (const argv of [
      [process.execPath, join(import.meta.dirname, "name-server.ts")],
      [join(cluster.probes, "musl"), "serve", "outside", String(outsidePort)],
    ]) {
      const child = machines.spawn(neighbour.number, argv, { logFile: join(directory, "heard") });
      t.teardown(() => void child.kill());
    }
    await Promise.all([cluster.#form(), cluster.importImage(probeImage, cluster.probes)]);
    return cluster;
  }

  /** The names that were asked for outside of the cluster, and the datagrams that arrived there. */
  heardOutside(): string {
    return readFileSync(join(this.directory, "heard"), "utf8");
  }

  /** Gives all machines an image with the files of a folder. */
  async importImage(name: string, folder: string): Promise<void> {
    const archive = `${folder}.tar`;
    execFileSync("tar", ["-C", folder, "-cf", archive, "."]);
    const argv = ["docker", "import", archive, name];
    await Promise.all(numbers.map((number) => this.run(number, ...argv)));
  }

  /** What a program of a machine prints; throws when it fails. */
  async run(number: number, ...argv: readonly string[]): Promise<string> {
    return outputOf(argv, await this.machines.execAsync(number, argv));
  }

  /** The same of the command line, on the first machine. */
  async skein(...args: readonly string[]): Promise<string> {
    return outputOf(args, await this.machines.skein(1, ...args));
  }

  async up(name: string, compose: object): Promise<string> {
    const file = join(this.directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ name, ...compose }));
    return await this.skein("up", "-f", file);
  }

  /** Those of `NAMESPACE/SERVICE` that should run, by slot. */
  async tasks(key: string): Promise<readonly TaskView[]> {
    return (await this.watch.tasks(1))
      .filter(({ namespace, service }) => `${namespace}/${service}` === key)
      .sort((a, b) => a.slot - b.slot);
  }

  /** The one on a machine, or the first. */
  async task(key: string, on?: number) {
    const task = (await this.tasks(key)).find(({ node }) => on === undefined || node === `m${on}`);
    if (!task?.containerId) throw new Error(`${key} has no container on m${on ?? "*"}`);
    return { slot: task.slot, container: task.containerId, machine: Number(task.node.slice(1)) };
  }

  /** By way of the engine, which needs no daemon. */
  async inside(key: string, on?: number): Promise<Probe> {
    const { machine, container } = await this.task(key, on);
    const exec = ["docker", "exec", "-i", container];
    return new Probe((argv) => this.machines.open(machine, [...exec, ...argv]));
  }

  /** As a program of a machine, or of the neighbour. */
  on(number: number): Probe {
    return new Probe((argv) => this.machines.open(number, argv), this.probes);
  }

  /** Of a container, on the engine's bridge. */
  async ownAddress(key: string, on: number): Promise<string> {
    const { container } = await this.task(key, on);
    const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    return await this.run(on, "docker", "inspect", "-f", format, container);
  }

  async signalProxy(number: number, signal: "KILL" | "STOP" | "CONT"): Promise<void> {
    const log = readFileSync(join(this.machines.dataPath(number), "proxy.log"), "utf8");
    const started = log.split("\n").findLast((line) => line.includes("proxy started"));
    const pid = /pid\W+(\d+)/.exec(started ?? "")?.[1];
    await this.run(number, "sh", "-c", `kill -${signal} ${pid}`);
  }

  /** Resolves with the time of the first answer, by the wall clock. */
  async untilAnswers(from: Probe, target: string, protocol?: "udp"): Promise<number> {
    let answeredAt = 0;
    await this.watch.until(`${target} answers`, 15_000, async () => {
      const { error, atMs, tookMs } = await from.call(target, protocol);
      answeredAt = atMs + tookMs;
      return error === undefined;
    });
    return Math.round(answeredAt);
  }

  async untilWhole(): Promise<void> {
    await this.watch.until("all machines are ready, and vote", 60_000, async () => {
      const views = await Promise.all(numbers.map((number) => this.watch.seesAllReady(number)));
      return views.every(Boolean) && (await this.watch.voters(1)) === numbers.length;
    });
  }

  async #form(): Promise<void> {
    await this.watch.until("the first daemon and the neighbour answer", 60_000, async () => {
      const listening = this.heardOutside().match(/^listens/gm);
      return listening?.length === 2 && (await this.watch.nodes(1)).length === 1;
    });
    const token = (await this.machines.skein(1, "token", "create")).stdout.trim();
    for (const number of numbers.slice(1)) {
      const seed = `${this.machines.address(1)}:7946`;
      this.machines.startDaemon(number, "--join", seed, "--token", token);
    }
    await this.untilWhole();
  }
}

function outputOf(argv: readonly string[], { status, stdout, stderr }: CommandResult): string {
  if (status !== 0) throw new Error(`${argv.join(" ")} ended with ${status}: ${stdout}${stderr}`);
  return (stdout + stderr).trim();
}
