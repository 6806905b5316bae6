import { execFileSync } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Test } from "tap";
import { numbers, type ProbeCluster } from "../discovery/cluster.ts";
import { buildImage, imagesIn } from "../images/build.ts";
import { type CommandResult, neighbour } from "../test-hosts.ts";

export const m1 = "10.98.0.1";
export const m2 = "10.98.0.2";
export const m3 = "10.98.0.3";

/** Deploys a stack and tests it. */
export type Check = (t: Test, stack: Stack) => Promise<void>;

/** Cron takes up to a minute. */
const timeoutMs = 75_000;
const pollMs = 500;
const clientDefaults = `
  curl() { command curl --fail --silent --show-error --max-time 120 "$@"; }
  dig() { command dig +short +tries=1 "$@"; }`;

/** A Compose project on the first host, managed by the CLI and tested from an external client. */
export class Stack {
  readonly cluster: ProbeCluster;
  readonly #t: Test;
  readonly #project: string;
  /** The external client's home directory. */
  readonly #home: string;

  constructor(t: Test, cluster: ProbeCluster, project: string) {
    this.cluster = cluster;
    this.#t = t;
    this.#project = project;
    this.#home = mkdtempSync(join(cluster.directory, "home-"));
  }

  /** Copies a project into /run, which other hosts cannot see, so its files must be synced. */
  static copy(t: Test, cluster: ProbeCluster, name: string): Stack {
    const stack = new Stack(t, cluster, join("/run", name));
    execFileSync("cp", ["--recursive", join(import.meta.dirname, name), stack.path(".")]);
    return stack;
  }

  /** Returns the project in a subdirectory of this one. */
  subproject(folder: string): Stack {
    return new Stack(this.#t, this.cluster, join(this.#project, folder));
  }

  /** Returns a project file's path as this process and the external client see it. */
  path(file: string): string {
    return this.cluster.hosts.pathOf(1, join(this.#project, file));
  }

  edit(file: string, from: string, to: string): void {
    writeFileSync(this.path(file), readFileSync(this.path(file), "utf8").replace(from, to));
  }

  /** Puts key.pem and cert.pem into a new folder of the project; resolves with the latter's path. */
  async makeCertificate(folder: string, host: string): Promise<string> {
    const path = this.path(folder);
    await this.runClient(`mkdir ${path}
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${host} \
        -addext subjectAltName=DNS:${host} -keyout ${path}/key.pem -out ${path}/cert.pem`);
    return join(path, "cert.pem");
  }

  /** Runs the CLI in the project's directory. Throws if it fails. */
  async skein(...args: readonly string[]): Promise<string> {
    const { program } = this.cluster.hosts;
    return await this.cluster.run(1, "env", `--chdir=${this.#project}`, program, ...args);
  }

  /** Like `skein`, for a command that may fail. */
  async trySkein(...args: readonly string[]): Promise<CommandResult> {
    const { hosts } = this.cluster;
    return await hosts.execAsync(1, ["env", `--chdir=${this.#project}`, hosts.program, ...args]);
  }

  async up(): Promise<void> {
    this.#t.comment(await this.skein("up"));
    this.#t.notMatch(await this.skein("up"), /^[-+~] /m, "a second up changes nothing");
  }

  async down(): Promise<void> {
    await this.skein("down");
  }

  /** Cuts the power of all hosts and boots them again. */
  async powerCycle(): Promise<void> {
    const { hosts } = this.cluster;
    await this.runClient(`cp --archive ${this.path(".")} project`);
    await Promise.all(numbers.map((number) => hosts.kill(number)));
    await Promise.all(numbers.map((number) => hosts.start(number)));
    for (const number of numbers) hosts.startDaemon(number);
    await this.runClient(`mv project ${this.path(".")}`);
    await this.cluster.untilHealthy();
  }

  async containers(service: string): Promise<readonly unknown[]> {
    return (await this.#tasks(service)).map(({ containerId }) => containerId).sort();
  }

  async findHosts(service: string): Promise<readonly number[]> {
    const tasks = await this.#tasks(service);
    return [...new Set(tasks.map(({ node }) => Number(node.slice(1))))].sort();
  }

  /** Runs a shell script on the external client and returns its output. Throws if it fails. */
  async runClient(script: string): Promise<string> {
    const { status, stdout, stderr } = await this.#run(script);
    if (status !== 0) throw new Error(`${script} exited with ${status}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Retries a client script until its output matches, since `up` only waits for health checks. */
  async expectOutput(script: string, expected: string | RegExp): Promise<void> {
    let output = "";
    const printsExpected = async () => {
      const { status, stdout, stderr } = await this.#run(script);
      output = `${stdout.slice(-2_000)}${stderr}`;
      const isMatch =
        typeof expected === "string" ? stdout.includes(expected) : expected.test(stdout.trim());
      return status === 0 && isMatch;
    };
    const describe = () => `${script} printed: ${output}`;
    await this.cluster.watch.until("the client's output", timeoutMs, printsExpected, {
      pollMs,
      describe,
    });
    this.#t.pass(`prints ${JSON.stringify(String(expected))}`);
  }

  async #tasks(service: string) {
    const tasks = await this.cluster.tasks(`${basename(this.#project)}/${service}`);
    if (tasks.length === 0) throw new Error(`${service} has no task`);
    return tasks;
  }

  async #run(script: string): Promise<CommandResult> {
    return await this.cluster.hosts.execAsync(neighbour.number, [
      ...["env", "-i", `--chdir=${this.#home}`, `HOME=${this.#home}`, "PATH=/usr/bin:/bin"],
      ...["bash", "--norc", "-euo", "pipefail", "-c", `${clientDefaults}\n${script}`],
    ]);
  }
}

/** Loads the images on the first host only. The others fetch them from there. */
export async function loadImages(cluster: ProbeCluster, names: readonly string[]): Promise<void> {
  const files = globSync(
    names.map((name) => join(import.meta.dirname, name, "**/{*compose.*,Dockerfile}")),
  );
  const images = imagesIn(files.map((file) => readFileSync(file, "utf8")).join("\n"));
  for (const image of images) buildImage(image, cluster.directory);
  const archive = join(cluster.directory, "images.tar");
  execFileSync("docker", ["save", "--output", archive, ...images]);
  await cluster.run(1, "docker", "load", "--input", archive);
}
