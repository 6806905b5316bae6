// A database under write load on a test host: backs it up, damages it, and checks its data.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupView } from "../../../../src/api/contract/storage/volume-backups.ts";
import { probeCommand } from "../../../../src/model/state/backups/database-tools/commands.ts";
import { until, untilValue } from "../../../until.ts";
import type { DatabaseHost } from "./database-host.ts";
import { composeFileOf, type TestDatabase } from "./databases.ts";

/** The rows that were committed at some time. */
export type Rows = { readonly last: number; readonly digest: string };

export class RunningDatabase {
  readonly database: TestDatabase;
  readonly volume: string;
  /** The arguments of the command that restores its last backup. */
  readonly restore: readonly string[];
  readonly #host: DatabaseHost;

  constructor(host: DatabaseHost, database: TestDatabase) {
    this.#host = host;
    this.database = database;
    this.volume = `${database.name}_data`;
    this.restore = ["volume", "restore", this.volume, "--from", "backup", "--replace"];
  }

  /** `data` has the settings of its volume. */
  static async deploy(host: DatabaseHost, database: TestDatabase, data = {}) {
    const file = join(host.directory, `${database.name}.yaml`);
    writeFileSync(file, JSON.stringify({ ...composeFileOf(database), volumes: { data } }));
    await host.skein("up", "-f", file);
    const running = new RunningDatabase(host, database);
    await running.untilWriting();
    return running;
  }

  /** Takes a backup. `rows` were committed before it began. */
  async backUp(): Promise<BackupView & { readonly rows: Rows }> {
    const rows = await this.readRows();
    const { backups } = JSON.parse(
      await this.#host.skein("volume", "backup", this.volume, "--json"),
    );
    return { ...backups[0], rows };
  }

  async readRows(): Promise<Rows> {
    const container = await this.#findContainer();
    const last = Number(await this.#exec(container, this.database.last));
    return { last, digest: await this.#exec(container, this.database.digest, last) };
  }

  /** Waits for new commits, which a paused database or a stopped client would not make. */
  async untilWriting(count = 5): Promise<void> {
    let first: number | undefined;
    let problem: unknown;
    const hasGrown = async () => {
      const last = Number(await this.#exec(await this.#findContainer(), this.database.last));
      first ??= last;
      return last >= first + count;
    };
    const note = (error: unknown) => {
      problem = error;
      return false;
    };
    await until(`${this.volume} gets new rows`, () => hasGrown().catch(note), {
      pollMs: 1_000,
      describe: () => String(problem),
    });
  }

  /** What is wrong with the running database, if anything. A check that cannot run is a fault too. */
  async findFault(rows: Rows, container?: string): Promise<string | undefined> {
    try {
      const id = container ?? (await this.#findContainer());
      const digest = await this.#exec(id, this.database.digest, rows.last);
      if (digest !== rows.digest) return `It has the rows ${digest} instead of ${rows.digest}.`;
      await this.#exec(id, this.database.check);
      return undefined;
    } catch (error) {
      return String(error);
    }
  }

  /** Starts the database on another volume, without Skein, checks it, and deletes that volume. */
  async findFaultInCopy(copy: string, rows: Rows): Promise<string | undefined> {
    const { type, image, path, environment } = this.database;
    const variables = Object.entries(environment).map(([name, value]) => `--env=${name}=${value}`);
    const command = type === "sqlite" ? ["sleep", "infinity"] : [];
    const options = ["--detach", "--network=none", `--volume=${copy}:${path}`, ...variables];
    const id = await this.#host.run("docker", "run", ...options, image, ...command);
    try {
      const settle = async () => {
        const probe = await this.#host.hosts.execAsync(1, [
          "docker",
          "exec",
          id,
          ...probeCommand({ type }),
        ]);
        return probe.status === 0 || probe.stderr.includes("is not running");
      };
      await until("the copy has started or failed", settle, { pollMs: 1_000 });
      const fault = await this.findFault(rows, id);
      return (
        fault && `${fault}\n${Object.values(this.#host.hosts.docker(1, "logs", "--tail=5", id))}`
      );
    } finally {
      await this.#host.run("docker", "rm", "--force", "--volumes", id);
      await this.#host.run("docker", "volume", "rm", copy);
    }
  }

  async findFaultInBackup({ id, rows }: { id: string; rows: Rows }): Promise<string | undefined> {
    const flags = ["--from", "backup", "--snapshot", id, "--as", `copy-${id}`];
    await this.#host.skein("volume", "restore", this.volume, ...flags);
    return await this.findFaultInCopy(`copy-${id}`, rows);
  }

  /** Copies the files to a new volume as a plain backup would, if a flush came in the middle. */
  async copyLive(copy: string): Promise<void> {
    await this.#host.run("docker", "volume", "create", copy);
    const [from, to] = [await this.pathOf(this.volume), await this.pathOf(copy)];
    await this.#host.run("cp", "-a", `${from}/.`, to);
    await this.untilWriting(50);
    await this.exec(this.database.flush);
    await this.#host.run(
      "sh",
      "-ec",
      `cd ${from}; cp -a --parents ${this.database.readLate} ${to}`,
    );
  }

  async exec(script: string): Promise<void> {
    await this.#exec(await this.#findContainer(), script);
  }

  /** Overwrites the start of each file of the running database, and waits until it reports that. */
  async damage(): Promise<void> {
    const container = await this.#findContainer();
    await this.#host.run("docker", "pause", container);
    const large = ["-type", "f", "-size", "+3k"];
    const shred = ["shred", "--iterations=1", "--size=64K", "{}", "+"];
    await this.#host.run("find", await this.pathOf(this.volume), ...large, "-exec", ...shred);
    const since = new Date().toISOString();
    await this.#host.run("docker", "kill", container);
    const { name, overwritten } = this.database;
    await untilValue(
      `${this.volume} is found damaged`,
      () => this.#host.skein("logs", `${name}/db`, `--since=${since}`),
      (log) => overwritten.test(log),
      { pollMs: 1_000 },
    );
  }

  pathOf(name: string): Promise<string> {
    return this.#host.run("docker", "volume", "inspect", "--format={{.Mountpoint}}", name);
  }

  #findContainer(): Promise<string> {
    const filters = [`--filter=volume=${this.volume}`, `--filter=ancestor=${this.database.image}`];
    return this.#host.run("docker", "ps", "--quiet", ...filters);
  }

  #exec(container: string, script: string, argument = 0): Promise<string> {
    return this.#host.run("docker", "exec", container, "sh", "-ec", script, "sh", String(argument));
  }
}
