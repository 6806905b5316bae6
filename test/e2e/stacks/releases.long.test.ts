import { rmSync, writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import type { ReleaseView } from "../../../src/api/contract/index.ts";
import { notLong } from "../../tier.ts";
import { untilValue } from "../../until.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { dependentSteps } from "../steps.ts";
import { loadImages, Stack } from "./stack.ts";

/**
 * A web server, a worker and PostgreSQL from a plain Compose file are released under requests. The
 * web server takes orders and the worker ships them. Both write their version into each row, and
 * record the schema that they have started on.
 */

const skip = notLong ?? clusterUnavailable() ?? false;
const timeout = 1_800_000;

type History = readonly ReleaseView[];
type Answer = { readonly version: number; readonly order?: number };

/** The project in one namespace. */
class Shop {
  readonly #stack: Stack;
  readonly #namespace: string;
  readonly #port: number;

  constructor(stack: Stack, namespace: string, port: number) {
    this.#stack = stack;
    this.#namespace = namespace;
    this.#port = port;
  }

  async query(sql: string): Promise<readonly string[]> {
    const psql = ["psql", "--username=postgres", "--no-align", "--tuples-only", "--command", sql];
    const output = await this.#stack.skein("exec", "-n", this.#namespace, "db", ...psql);
    return output.split("\n").filter((row) => row !== "");
  }

  async listContainers(...services: readonly string[]): Promise<readonly unknown[]> {
    const { cluster } = this.#stack;
    const tasks = await Promise.all(
      services.map((service) => cluster.tasks(`${this.#namespace}/${service}`)),
    );
    return tasks.flat().map(({ containerId }) => containerId);
  }

  /** Runs a command while clients read and order. None may fail, and no order may be lost. */
  async runUnderRequests(t: Test, ...args: readonly string[]) {
    const load = this.#startLoad();
    await load.started;
    const fromMs = performance.now();
    const { status, stdout, stderr } = await this.#stack.trySkein(...args);
    const tookMs = Math.round(performance.now() - fromMs);
    const samples = await load.stop();
    const output = stdout + stderr;
    t.comment(`$ skein ${args.join(" ")}\n${output}`);
    const slowestMs = Math.max(...samples.map((sample) => sample.tookMs));
    t.comment(`${tookMs} ms, in which the slowest of ${samples.length} requests took ${slowestMs}`);

    const failed = samples.filter((sample) => sample.status !== 200);
    t.strictSame(failed, [], "no request has failed");
    const answers = samples
      .filter((sample) => sample.status === 200)
      .map(({ body = "" }): Answer => JSON.parse(body));
    const stored = await this.query("select id from orders");
    const lost = answers.filter(({ order }) => order && !stored.includes(String(order)));
    t.strictSame(lost, [], "every order is stored");
    return { status, output, versions: [...new Set(answers.map(({ version }) => version))].sort() };
  }

  /** Asks the programs themselves: each web server, and the rows of new orders. */
  async expectVersion(t: Test, version: number, schema: number): Promise<void> {
    const [last = "0"] = await this.query("select max(id) from orders");
    const samples = await this.#stack.cluster.hosts.request(this.#listTargets(), 12);
    const answers = new Set(samples.map(({ body, error }) => body ?? error));
    t.strictSame([...answers], [JSON.stringify({ version })], `web runs version ${version}`);

    const load = this.#startLoad();
    const newOrders = `select taken_by, shipped_by from orders where id > ${last} and shipped_by > 0`;
    const read = () => this.query(newOrders);
    const rows = await untilValue("orders are shipped", read, ({ length }) => length >= 6).finally(
      load.stop,
    );
    t.strictSame([...new Set(rows)], [`${version}|${version}`], "and so does the worker");

    t.strictSame(await this.query("select max(number) from migrations"), [String(schema)]);
    const early = await this.query("select * from starts where version > 1 and schema < 2");
    t.strictSame(early, [], "no program has started before its migration");
  }

  #startLoad() {
    const load = { targets: this.#listTargets(), intervalMs: 250, isMixed: true, keepAlive: true };
    return this.#stack.cluster.hosts.startLoad({ ...load, timeoutMs: 30_000 });
  }

  #listTargets() {
    const { hosts } = this.#stack.cluster;
    return numbers.map((number) => ({ host: hosts.address(number), port: this.#port }));
  }
}

t.setTimeout(timeout);

t.test("a project is released as a whole", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t);
  await loadImages(cluster, ["orders"]);
  const stack = Stack.copy(t, cluster, "orders");
  const staging = new Shop(stack, "orders", 8080);
  const production = new Shop(stack, "production", 8081);
  const write = (file: string, text: string) => writeFileSync(stack.path(`app/${file}`), text);
  const step = dependentSteps(t, { timeout });

  await step("the first release runs in two namespaces", async (t) => {
    await stack.up();
    t.comment(await stack.skein("up", "-n", "production", "--env-file", "production.env"));
    await staging.expectVersion(t, 1, 1);
    await production.expectVersion(t, 1, 1);
  });
  const database = await staging.listContainers("db");

  await step("a good release migrates before the worker, which does not wait itself", async (t) => {
    write("VERSION", "2");
    write("migrations/2.sql", "select pg_sleep(8); alter table orders add column invoice text");
    stack.edit("app/worker.py", "set shipped_by", "set invoice = 'I-' || id, shipped_by");
    const { status } = await staging.runUnderRequests(t, "up", "--build");
    t.equal(status, 0);
    await staging.expectVersion(t, 2, 2);
    const invoices = "select distinct shipped_by, invoice is not null from orders";
    const rows = await staging.query(`${invoices} where shipped_by > 0 order by 1`);
    t.strictSame(rows, ["1|f", "2|t"], "only the new worker writes invoices");
  });

  await step("a failed migration replaces no container", async (t) => {
    const before = await staging.listContainers("web", "worker");
    write("VERSION", "3");
    write("migrations/3.sql", "alter table orders add column customer text not null");
    const { status, output, versions } = await staging.runUnderRequests(t, "up", "--build");
    t.equal(status, 1);
    t.match(output, /column "customer" of relation "orders" contains null values/);
    t.strictSame(versions, [2]);
    await staging.expectVersion(t, 2, 2);
    t.strictSame(await staging.listContainers("web", "worker"), before);
    t.strictSame(await staging.query("select * from starts where version = 3"), []);
  });

  await step("a bad web server takes its worker back with it", async (t) => {
    write("VERSION", "4");
    rmSync(stack.path("app/migrations/3.sql"));
    stack.edit("app/web.py", "max(id)", "max(number)");
    const { status, output, versions } = await staging.runUnderRequests(t, "up", "--build");
    t.equal(status, 1);
    t.match(output, /Health check failed.*returned error: 500/);
    t.match(output, "skein logs orders/web --since 1h");
    const logs = await stack.trySkein("logs", "orders/web", "--since", "1h");
    t.match(logs.stdout + logs.stderr, /column "number" does not exist/);
    t.strictSame(versions, [2]);
    const started = "select distinct program from starts where version = 4 order by 1";
    t.strictSame(await staging.query(started), ["web", "worker"], "both had been updated");
    await staging.expectVersion(t, 2, 2);
  });

  await step("a rollback after the automatic one changes nothing", async (t) => {
    const before = await staging.listContainers("web", "worker");
    t.comment(await stack.skein("rollback"));
    await staging.expectVersion(t, 2, 2);
    t.strictSame(await staging.listContainers("web", "worker"), before);
  });

  await step("a rollback of the next release skips the two that have failed", async (t) => {
    write("VERSION", "5");
    write("migrations/3.sql", "alter table orders add column customer text");
    stack.edit("app/web.py", "max(number)", "max(id)");
    t.has(await staging.runUnderRequests(t, "up", "--build"), { status: 0 });
    await staging.expectVersion(t, 5, 3);

    const { status, versions } = await staging.runUnderRequests(t, "rollback");
    t.equal(status, 0);
    t.strictSame(versions, [2, 5]);
    await staging.expectVersion(t, 2, 3);
    t.strictSame(await staging.listContainers("db"), database, "the database has never stopped");

    t.comment(await stack.skein("history"));
    const releases = await cluster.hosts.skeinJson<History>(1, "history", "-n", "orders");
    t.strictSame(
      releases.map(({ outcome, failedService }) => failedService ?? outcome).reverse(),
      ["succeeded", "succeeded", "migrate", "web", "succeeded", "succeeded"],
      "the history names the service that has failed each release",
    );
  });

  await step("a promotion carries the running images, and migrates first", async (t) => {
    await production.expectVersion(t, 1, 1);
    const promote = ["promote", "--to", "production", "--yes"];
    const { status, versions } = await production.runUnderRequests(t, ...promote);
    t.equal(status, 0);
    t.strictSame(versions, [1, 2]);
    await production.expectVersion(t, 2, 2);
  });
});
