// Runs examples/kubernetes/patroni under writes, on hosts that lose unsynced data with their power.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../../scripts/run.ts";
import { collect } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const timeout = 900_000;
t.setTimeout(timeout);

const image = "localhost/patroni:3";
const writerProgram = readFileSync(join(import.meta.dirname, "patroni-writer.py"), "utf8");
const numbers = [1, 2, 3];

type Attempt = {
  readonly id: number;
  readonly atMs: number;
  /** The pod that the Service led to. */
  readonly server?: string;
  readonly isAcknowledged?: true;
};

class Database {
  readonly #cluster: KubeCluster;

  constructor(cluster: KubeCluster) {
    this.#cluster = cluster;
  }

  sql(pod: string, query: string): Promise<string> {
    return this.#cluster.kubectl(`exec ${pod} -- psql -Atc`, query);
  }

  async hostOf(pod: string): Promise<number> {
    return Number((await this.#cluster.get(`pod ${pod}`)).spec.nodeName.slice(1));
  }

  async attempts(): Promise<Attempt[]> {
    const lines = (await this.#cluster.kubectl("logs writer")).split("\n");
    return lines.map((line) => JSON.parse(line));
  }

  /** Waits until Patroni has recorded a synchronous standby. */
  async untilSynchronous(): Promise<{ primary: string; standby: string }> {
    const read = async () => (await this.#cluster.get("configmap db-sync")).metadata.annotations;
    await this.#until("a standby is synchronous", async () => Boolean((await read()).sync_standby));
    const { leader: primary, sync_standby: standby } = await read();
    return { primary, standby };
  }

  /** Waits for 20 further rows that this pod has acknowledged. */
  async untilWrites(server: string): Promise<void> {
    const sinceMs = Date.now();
    await this.#until("rows are written", async () => {
      const rows = (await this.attempts()).filter(
        (row) => row.isAcknowledged && row.atMs > sinceMs,
      );
      return rows.filter((row) => row.server === server).length >= 20;
    });
  }

  async checkRows(t: Test, pod: string, sinceMs: number): Promise<void> {
    const acknowledged = (await this.attempts()).filter((row) => row.isAcknowledged);
    const stored = new Set((await this.sql(pod, "select id from rows")).split("\n").map(Number));
    const lost = acknowledged.filter(({ id }) => !stored.has(id));
    t.strictSame(lost, [], `${pod} has all ${acknowledged.length} acknowledged rows`);
    const times = acknowledged.map(({ atMs }) => atMs).filter((atMs) => atMs > sinceMs);
    const pauses = times.map((atMs, i) => atMs - (times[i - 1] ?? sinceMs));
    t.comment(`the longest pause between writes was ${Math.max(...pauses)} ms`);
  }

  /** After a timeout, the error has Patroni's logs. */
  async #until(what: string, test: () => Promise<boolean>): Promise<void> {
    const describe = async () => {
      const logs = ["db-0", "db-1", "writer"].map((pod) => `logs --tail=50 ${pod}`);
      const commands = ["get pods -o wide --show-labels", "get events", ...logs];
      const views = commands.map((words) => this.#cluster.kubectl(words).catch(String));
      return (await Promise.all(views)).join("\n\n");
    };
    await this.#cluster.watch.until(what, 150_000, () => test().catch(() => false), { describe });
  }
}

function writerOn(host: number | undefined) {
  const env = [
    { name: "PGPASSWORD", valueFrom: { secretKeyRef: { name: "db", key: "postgres" } } },
  ];
  const containers = [{ name: "writer", image, command: ["python3", "-c", writerProgram], env }];
  const spec = { nodeName: `m${host}`, containers };
  return { apiVersion: "v1", kind: "Pod", metadata: { name: "writer" }, spec };
}

t.test(
  "a synchronous Patroni pair loses no acknowledged row",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, numbers.length, { diskSize: "12G" });
    const { hosts } = cluster;
    const database = new Database(cluster);
    const podOf = async (name: string) => (await cluster.get(`pod ${name}`)).metadata;
    await cluster.loadImage("skein-test/patroni:1", image);
    const shell = (script: string) => collect(cluster.open("env", "-C", root, "sh", "-ec", script));
    const installed = await shell(`
      kubectl create secret generic db --from-literal=postgres="$(openssl rand -hex 16)" --from-literal=patroni="$(openssl rand -hex 16)"
      kubectl apply -f examples/kubernetes/patroni/patroni.yaml
      kubectl rollout status statefulset/db --timeout=4m
    `);
    t.has(installed, { status: 0, stderr: "" }, "the example installs without a warning");

    const { primary, standby } = await database.untilSynchronous();
    t.match((await shell("kubectl exec db-0 -- patronictl list")).stdout, "Sync Standby");
    const primaryHost = await database.hostOf(primary);
    const standbyHost = await database.hostOf(standby);
    const survivors = numbers.filter((number) => number !== primaryHost);
    await database.sql(primary, "create table rows (id int primary key)");
    // The engine does not sync the images that it loads.
    await hosts.execAsync(primaryHost, ["sync", "-f", "/var/lib/skein"]);
    await cluster.apply(writerOn(survivors.find((number) => number !== standbyHost)));
    await database.untilWrites(primary);

    await t.test(
      "the primary's node loses power, and the standby takes over",
      { timeout },
      async (t) => {
        const cutAtMs = Date.now();
        cluster.targets = survivors;
        await hosts.kill(primaryHost);
        await database.untilWrites(standby);
        await database.checkRows(t, standby, cutAtMs);
      },
    );

    await t.test(
      "the former primary returns with its label, and gets no client",
      { timeout },
      async (t) => {
        const { uid, labels } = await podOf(primary);
        t.equal(labels.role, "master");
        const bootAtMs = Date.now();
        await hosts.start(primaryHost);
        hosts.startDaemon(primaryHost);
        t.strictSame(await database.untilSynchronous(), { primary: standby, standby: primary });
        await database.untilWrites(standby);
        t.has(await podOf(primary), { uid, labels: { role: "replica" } });
        const attempts = (await database.attempts()).filter(({ atMs }) => atMs > bootAtMs);
        t.strictSame(
          attempts.filter(({ server }) => server === primary),
          [],
        );
        await database.checkRows(t, standby, bootAtMs);
      },
    );

    await t.test(
      "the new primary's pod is deleted, and returns as the standby",
      { timeout },
      async (t) => {
        const deletedAtMs = Date.now();
        await cluster.kubectl(`delete pod ${standby}`);
        await database.untilWrites(primary);
        t.strictSame(await database.untilSynchronous(), { primary, standby });
        t.equal((await podOf(standby)).labels.role, "replica");
        await database.checkRows(t, primary, deletedAtMs);
      },
    );

    await t.test(
      "the standby's node is lost for good, and another gets a new copy",
      { timeout },
      async (t) => {
        const lostAtMs = Date.now();
        cluster.targets = numbers.filter((number) => number !== standbyHost);
        await hosts.kill(standbyHost);
        await database.untilWrites(primary);
        await cluster.skein("node", "rm", "--force", `m${standbyHost}`);
        await cluster.kubectl(`delete --wait=false pvc/data-${standby}`);
        t.strictSame(await database.untilSynchronous(), { primary, standby });
        await database.checkRows(t, primary, lostAtMs);
      },
    );
  },
);
