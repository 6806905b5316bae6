// A test host that runs databases, and whose CLI and daemon can be killed at a chosen step.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ownerName } from "../../../../scripts/leftovers/owner.ts";
import { findChildPid } from "../../../../scripts/leftovers/processes.ts";
import { assert } from "../../../../src/lib/index.ts";
import { until } from "../../../until.ts";
import { ClusterObserver } from "../../cluster-observer.ts";
import { shortDirectory, type TestScope } from "../../directory.ts";
import { buildImage } from "../../images/build.ts";
import { TestHosts } from "../../test-hosts.ts";

export type Victim = "CLI" | "daemon";

export class DatabaseHost {
  readonly hosts: TestHosts;
  readonly directory: string;
  readonly #observer: ClusterObserver;
  /** While it is false, a new daemon lacks `timeout`, so each pause ends before its copy does. */
  canPause = true;
  #program: string;

  constructor(t: TestScope, hosts: TestHosts) {
    this.hosts = hosts;
    this.directory = shortDirectory(t);
    this.#program = hosts.program;
    this.#observer = new ClusterObserver(t, hosts, [1]);
  }

  /** Boots a host that has these images, and no daemon yet. */
  static async boot(
    t: TestScope,
    images: readonly string[],
    options: { diskSize?: string } = {},
  ): Promise<DatabaseHost> {
    const hosts = await TestHosts.start(1, options);
    t.teardown(() => hosts[Symbol.asyncDispose]());
    const host = new DatabaseHost(t, hosts);
    const archive = join(host.directory, "image.tar");
    for (const image of images) buildImage(image, host.directory);
    execFileSync("docker", ["save", "--output", archive, ...images]);
    await host.run("docker", "load", "--input", archive);
    return host;
  }

  async startDaemon(): Promise<void> {
    this.hosts.startDaemonWithout(1, this.canPause ? [] : ["timeout"]);
    await this.#observer.untilReady();
  }

  /** Uses the daemon and the CLI of another release, until the returned function is called. */
  async startRelease(program: string): Promise<() => Promise<void>> {
    const logFile = join(this.directory, "release.log");
    const child = this.hosts.spawn(1, [program, "daemon"], { logFile });
    await this.#observer.untilReady();
    this.#program = program;
    return async () => {
      this.#program = this.hosts.program;
      const pid = findChildPid(child.pid);
      assert(pid, "the daemon runs");
      process.kill(pid, "SIGTERM");
      await once(child, "exit");
    };
  }

  async run(...argv: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.hosts.execAsync(1, argv);
    if (status !== 0) throw new Error(`${argv.slice(0, 5).join(" ")}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  skein(...args: readonly string[]): Promise<string> {
    return this.run(this.#program, ...args);
  }

  /** Turns backups on, with a schedule that adds none to the test's. */
  async turnOnBackups(...flags: readonly string[]): Promise<void> {
    const [secret, repository] = [join(this.directory, "secret"), join(this.directory, "backups")];
    writeFileSync(secret, "RESTIC_PASSWORD=correct-horse\n");
    mkdirSync(repository);
    await this.skein("secret", "set", "backup", secret);
    await this.skein("backup", "--to", repository, "--secret=backup", "--cron=@yearly", ...flags);
  }

  /** Returns a function that says whether one of the present containers is paused. */
  watchFreezers(): () => boolean {
    const pattern = `/sys/fs/cgroup/{,freezer/}${ownerName}/1/*/{freezer.state,cgroup.freeze}`;
    const files = globSync(pattern);
    assert(files.length > 0, "the containers have freezers");
    return () => files.some((file) => /^(?:FR|1)/.test(readFileSync(file, "utf8")));
  }

  /**
   * Runs a command, and kills it or the daemon as soon as `isDue` holds for its output. A killed
   * daemon stays down. Returns false if the command has ended before that.
   */
  async interrupt(args: readonly string[], victim: Victim, isDue: (output: string) => boolean) {
    const child = this.hosts.open(1, [this.hosts.program, ...args]);
    const closed = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => (output += text));
    const hasEnded = () => child.exitCode !== null;
    const limits = { pollMs: 1, describe: () => output };
    await until("the step is reached", () => hasEnded() || isDue(output), limits);
    const pid = findChildPid(child.pid);
    if (pid === undefined) return false;
    if (victim === "CLI") process.kill(pid, "SIGKILL");
    else await this.hosts.signalDaemon(1, "SIGKILL");
    await closed;
    return true;
  }
}
