import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, request, skein } from "../../../scripts/demo/cluster.ts";
import type { MetricHistory, MetricsView } from "../../../src/api/contract/index.ts";
import type { TopRow } from "../../../src/cli/commands/observe/top/columns.ts";
import { kernelCounters } from "../../../src/lib/stats/io/kernel-counters.ts";
import { hasWhole, matchWhole } from "../../match-whole.ts";
import { untilValue } from "../../until.ts";
import { whyNoNode } from "../one-node.ts";
import { startPair } from "./pair.ts";
import { dashboardQueries, startPrometheus } from "./prometheus.ts";

const network = "127.0.207";
const hasPrometheus = existsSync("/usr/bin/prometheus");
const skip = (await whyNoNode()) || (!hasPrometheus && "needs Debian's prometheus");
const timeout = 600_000;

/** Metrics are sampled on a timer, so there is no event to await, and no use in polling often. */
function untilSampled<T>(
  what: string,
  read: () => Promise<T | undefined>,
  holds: (value: T) => unknown,
): Promise<T> {
  return untilValue(what, read, holds, { pollMs: 500 });
}

t.test("metrics of a Docker node and a process-runtime node", { skip, timeout }, async (t) => {
  const { n1, n2, directory, up } = await startPair(t, network);
  const folder = join(directory, "monitoring");
  // A viewer token can be created only after the cluster version is raised.
  await untilSampled(
    "skein prometheus succeeds",
    () => n1.skein("prometheus", folder),
    ({ status }) => status === 0,
  );
  const query = startPrometheus(t, folder, `${network}.9:9090`);
  await up("1");
  /** Requests enter at n1, and are served on n2. */
  const fetchPath = (path: string) =>
    request({ host: n1.address, port: 8080, hostHeader: "shop.test", path }).catch(String);
  await untilSampled(
    "Prometheus has the revision",
    () => query("skein_service_revision{service='web'}"),
    ({ length }) => length > 0,
  );
  matchWhole(t, await Promise.all(["/", "/slow", "/fail"].map(fetchPath)), ["1", "1", /500/]);
  const history = (object: string) => n2.get<MetricHistory>(`/v1/figures/history?object=${object}`);
  const before = await untilSampled(
    "the history has a failure",
    () => history("service/shop/web"),
    ({ series }) => series.failuresPerSecond?.some(Boolean) && series.memoryBytes,
  );
  await up("2");
  t.equal(await fetchPath("/"), "2");

  await t.test("top shows the usage of containers and processes", { timeout }, async (t) => {
    const [busy, web] = await untilSampled(
      "the usage of both tasks",
      async () => (await n2.get<MetricsView>("/v1/figures?of=tasks"))?.rows,
      (rows) => rows.length === 2 && rows[0]?.throttledPercent && rows[1]?.memoryBytes,
    );
    t.has(busy, { object: "task/shop/busy.1", node: "n1", cpuLimitMillis: 100 });
    t.match(busy, { receivedBytesPerSecond: Number, sentBytesPerSecond: Number });
    const [cpu, memory] = [busy?.cpuMillis ?? 0, busy?.memoryBytes ?? 0];
    t.ok(cpu > 0 && cpu < 150, `${cpu} millicores, with a limit of 100`);
    t.ok(memory > 2 ** 20 && memory < 2 ** 26, `${memory} bytes`);
    t.has(web, { object: "task/shop/web.1", node: "n2", receivedBytesPerSecond: null });

    const stdoutOf = async (...args: readonly string[]) => (await n1.skein(...args)).stdout;
    const [sorted, ofNode, pods, routes, mistyped] = await Promise.all([
      stdoutOf("top", "--sort", "memory"),
      stdoutOf("docker", "stats", "--no-stream", "n1"),
      stdoutOf("kubectl", "top", "pods", "web"),
      stdoutOf("top", "routes", "web"),
      n1.skein("top", "wbe"),
    ]);
    t.match(sorted, /^TASK .*\nshop\/web\.1 +n2 +\d\.\d\d .*\nshop\/busy\.1 +n1 +0\.\d\d +[\d.]+%/);
    t.match(ofNode, /^TASK .*\nshop\/busy\.1 .*\n$/);
    t.match(pods, /^TASK .*\nshop\/web\.1 .*\n$/);
    t.match(routes, /^ROUTE .*P99\nshop\.test\/ +shop\/web +[\d.]+ /);
    t.match(mistyped, { status: 6, stderr: /Did you mean shop\/web/ });
  });

  await t.test("top nodes shows capacity, reservations and usage", async (t) => {
    const rows = await n1.json<TopRow[]>("top", "nodes");
    hasWhole(t, rows, [
      { object: "node/n1" },
      { object: "node/n2", cpuReservedMillis: 200, memoryReservedBytes: 2 ** 26 },
    ]);
    for (const { cpuMillis, cpuCapacityMillis = 0, memoryBytes, memoryCapacityBytes = 0 } of rows) {
      t.ok(cpuMillis !== null && cpuMillis <= cpuCapacityMillis, `${cpuMillis}`);
      t.ok(memoryBytes && memoryBytes <= memoryCapacityBytes, `${memoryBytes}`);
    }
  });

  await t.test("top fits a terminal, follows a resize, and exits cleanly on Ctrl-C", async (t) => {
    const steps = [
      { after: "n2 .*\\n.*Ctrl-C quits", resize: [80, 4] },
      { after: "and 1 more", keys: "\x03" },
    ];
    const driver = [join(import.meta.dirname, "../in-terminal.py"), JSON.stringify(steps)];
    const env = { SKEIN_HOST: n1.socketPath, TERM: "xterm" };
    const shown = await capture("python3", [...driver, skein, "top", "machines"], { env });
    t.equal(shown.status, 0, shown.stderr);
    const headings = /NODE +CPUS +CPU REQ +CPU USED .*MEMORY +MEM REQ +MEM USED.*/.exec(
      shown.stdout,
    );
    t.ok(headings && headings[0].length <= 80, shown.stdout);
  });

  await t.test("the request history survives an update", async (t) => {
    const { series, from } = (await history("service/shop/web")) ?? before;
    const failed = before.series.failuresPerSecond?.findIndex(Boolean) ?? -1;
    t.equal(from, before.from);
    t.equal(series.failuresPerSecond?.[failed], before.series.failuresPerSecond?.[failed]);
    const route = await untilSampled(
      "the latency of the route",
      () => history("route/shop.test"),
      (each) => each.series.p99Ms?.some((ms) => (ms ?? 0) > 250),
    );
    t.strictSame(route.unreachable, []);
  });

  await t.test("Prometheus discovers and scrapes every node", { timeout }, async (t) => {
    const last = async (expression: string, label: string, atLeast: number) => {
      const series = await untilSampled(
        expression,
        () => query(expression),
        ({ length }) => length >= atLeast,
      );
      return Object.fromEntries(
        series.map((each) => [each.metric[label], each.values.at(-1)?.[1]]),
      );
    };
    t.strictSame(await last("up == 1", "instance", 2), { n1: "1", n2: "1" });
    const counted = "sum by (node) (skein_http_requests_total) >= 4";
    t.strictSame(
      await last(counted, "node", 1),
      { n1: "4" },
      "requests are counted once, at the entry node",
    );
    const hasInterface = kernelCounters.readHostNetworkBytes() !== undefined;
    const queries = dashboardQueries().filter((each) => hasInterface || !/node_network/.test(each));
    t.ok(queries.length > 30);
    for (const each of queries) {
      const result = untilSampled(
        each,
        () => query(each),
        // This cluster has no protected volumes, so their queries only have to be valid.
        ({ length }) => length > 0 || /skein_volume_|_backup_/.test(each),
      );
      await t.resolves(result, each);
    }
  });

  await t.test("the scrape token reads only /metrics, which passes promtool", async (t) => {
    const token = join(folder, "skein-token");
    t.equal(statSync(token).mode & 0o777, 0o600);
    const bearer = readFileSync(token, "utf8").trim();
    const get = async (path: string, shown = bearer) => {
      const { stdout } = await capture("curl", [
        ...["--silent", "--noproxy", "*", "--cacert", join(folder, "skein-ca.pem")],
        ...["--resolve", `node.skein.invalid:7946:${n1.address}`, "--write-out", "%{http_code}"],
        ...["--header", `Authorization: Bearer ${shown}`, `https://node.skein.invalid:7946${path}`],
      ]);
      return { status: Number(stdout.slice(-3)), text: stdout.slice(0, -3) };
    };
    const { status, text } = await get("/metrics");
    t.equal(status, 200);
    t.match(text, /^skein_http_request_duration_seconds_bucket\{.*le="\+Inf"\} 4$/m);
    const check = spawnSync("promtool", ["check", "metrics"], { input: text, encoding: "utf8" });
    t.equal(check.status, 0, check.stderr);
    t.equal((await get("/metrics", "none")).status, 401);
    t.equal((await get("/v1/services")).status, 401);
    await n1.skein("token", "revoke", bearer.split(".")[0] ?? "");
    t.equal((await get("/metrics")).status, 401);
  });
});
