// PostgreSQL and SQLite in one volume group, and clients that record what those acknowledge.

import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { ProtectedVolumeView } from "../../../src/api/contract/storage/replication.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { databaseImage, numbers, type StorageCluster } from "./cluster.ts";

/** Each verifies a database, and prints its rows. */
export const checks = {
  postgres: "pg_amcheck --heapallindexed -s public && psql -XAtc 'select id from commits'",
  sqlite: `q() { sqlite3 -cmd '.timeout 10000' /lite/db "$1"; }
    [ "$(q 'pragma integrity_check')" = ok ] && q 'select id from commits'`,
};
const names = ["postgres", "sqlite"] as const;

type Database = (typeof names)[number];

export type Commit = {
  readonly database: Database;
  readonly id: number;
  /** The host whose database acknowledged it. */
  readonly server: number;
  readonly sentMs: number;
  readonly atMs: number;
};

/** The services `postgres` and `sqlite` of the project `shop`, on `shop_pg` and `shop_lite`. */
export class Databases {
  /** The acknowledged commits that are not known to be lost. */
  commits: Commit[] = [];
  readonly #cluster: StorageCluster;
  readonly #clients = new Map<number, ChildProcess>();

  constructor(cluster: StorageCluster) {
    this.#cluster = cluster;
  }

  /** Runs `skein up` with these keys on `shop_pg`. Both services mount it, which ties the volumes. */
  async deploy(keys: object, { flags = "", service = {}, project = {} } = {}): Promise<string> {
    const common = { image: databaseImage, hostname: "{{.Node.Hostname}}", ...service };
    const services = {
      postgres: { command: "serve-postgres", ports: ["5432:5432"], volumes: ["pg:/pg"], ...common },
      sqlite: {
        command: "serve-sqlite",
        ports: ["5433:5433"],
        volumes: ["lite:/lite", "pg:/pg:ro"],
        ...common,
      },
    };
    const file = join(this.#cluster.directory, "compose.yaml");
    writeFileSync(
      file,
      JSON.stringify({ name: "shop", services, volumes: { pg: keys, lite: {} }, ...project }),
    );
    return await this.#cluster.skein(`up -f ${file} ${flags}`.trim());
  }

  /** Removes the services with their data. */
  async remove(): Promise<void> {
    await this.stopClients();
    await this.#cluster.skein(
      `down -f ${join(this.#cluster.directory, "compose.yaml")} --volumes --yes`,
    );
    this.commits = [];
  }

  /** Starts a client on each running host that has none. */
  startClients(intervalMs = 200): void {
    for (const number of this.#cluster.running) {
      if (this.#clients.has(number)) continue;
      const argv = [process.execPath, join(import.meta.dirname, "client.mjs"), number, intervalMs];
      const child = this.#cluster.hosts.open(number, argv.map(String));
      this.#clients.set(
        number,
        child.on("close", () => this.#clients.delete(number)),
      );
      createInterface(child.stdout).on("line", (line) => this.commits.push(JSON.parse(line)));
    }
  }

  async stopClients(): Promise<void> {
    for (const child of this.#clients.values()) {
      child.stdin?.end();
      await once(child, "close");
    }
  }

  /** Waits until both databases acknowledge a new commit on one of these hosts, and returns that. */
  async whenServing(on = numbers): Promise<number> {
    this.startClients();
    const fromMs = Date.now();
    const find = (name: Database) =>
      this.commits.findLast(
        (each) => each.database === name && each.sentMs > fromMs && on.includes(each.server),
      );
    await this.#cluster.until("both databases commit", () => names.every(find));
    return find("postgres")?.server ?? 0;
  }

  /** Undefined while the daemon does not respond. */
  async view(): Promise<ProtectedVolumeView | undefined> {
    const request = this.#cluster
      .api()
      .call("listProtectedVolumes", { signal: AbortSignal.timeout(5_000) });
    return (await request.catch(() => [])).find(({ name }) => name === "shop_pg");
  }

  /** Waits until the standbys are in sync, and returns the hosts by role. */
  async whenProtected(timeoutMs?: number) {
    let copies: readonly number[] = [];
    await this.#cluster.until(
      "the volumes are protected",
      async () => {
        const view = await this.view();
        copies = view?.copies.map(({ node }) => Number(node.slice(1))) ?? [];
        return view?.state === "protected" && copies.length === view.desiredCopies;
      },
      timeoutMs,
    );
    const [primary = 0, standby = 0] = copies;
    return {
      primary,
      standby,
      third: numbers.find((each) => each !== primary && each !== standby) ?? 0,
    };
  }

  /** Waits until a standby has all commits so far. */
  async whenReplicated(standby: number): Promise<void> {
    const fromMs = Date.now();
    await this.#cluster.until(
      `m${standby} has a new snapshot`,
      async () => {
        const copy = (await this.view())?.copies.find(({ node }) => node === `m${standby}`);
        return Date.parse(copy?.snapshotAt ?? "") > fromMs;
      },
      600_000,
    );
  }

  /** The commits among `lost` that the snapshot of the last failover should have had. */
  async olderThanSnapshot(lost: readonly Commit[]): Promise<readonly Commit[]> {
    const resumedFrom = (await this.view())?.resumedFrom;
    return lost.filter(({ atMs }) => resumedFrom === undefined || atMs < Date.parse(resumedFrom));
  }

  /** Runs a shell script in a database's container. */
  exec(number: number, database: Database, script: string): Promise<string> {
    const container = `$(docker ps --no-trunc | awk '/serve-${database}/ { print $1 }')`;
    return this.#cluster.sh(number, `docker exec ${container} sh -ec ${shellQuote(script)}`);
  }

  /** Checks both databases' integrity. Returns the commits that they lack, and forgets those. */
  async verify(on = numbers): Promise<readonly Commit[]> {
    const number = await this.whenServing(on);
    const acknowledged = [...this.commits];
    const lost = new Set<Commit>();
    for (const name of names) {
      const rows = await this.exec(number, name, checks[name]);
      for (const commit of findMissing(acknowledged, name, rows)) lost.add(commit);
    }
    this.commits = this.commits.filter((commit) => !lost.has(commit));
    return [...lost];
  }

  /** The longest time without a PostgreSQL commit. */
  longestPauseMs(fromMs: number): number {
    const times = this.commits.flatMap(({ database, atMs }) =>
      database === "postgres" && atMs > fromMs ? atMs : [],
    );
    times.sort((a, b) => a - b);
    return times.reduce(
      (longest, atMs, i) => Math.max(longest, atMs - (times[i - 1] ?? fromMs)),
      0,
    );
  }
}

/** `rows` is the output of that database's check. */
export function findMissing(
  commits: readonly Commit[],
  name: Database,
  rows: string,
): readonly Commit[] {
  const ids = new Set(rows.split("\n").map(Number));
  return commits.filter(({ database, id }) => database === name && !ids.has(id));
}
