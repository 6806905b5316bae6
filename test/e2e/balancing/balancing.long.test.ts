import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { probeImage } from "../discovery/probe.ts";
import { collect, neighbour, type Sample } from "../test-hosts.ts";

const skip = notLong ?? clusterUnavailable() ?? false;
const timeout = 900_000;
const programs = import.meta.dirname;
const shared = ["/lib", "/lib64", process.execPath, join(import.meta.dirname, "../../..")];

const web = (version: string) => ({
  image: probeImage,
  command: [process.execPath, join(programs, "app.mjs")],
  volumes: shared.filter(existsSync).map((path) => `${path}:${path}:ro`),
  environment: { VERSION: version },
  ports: ["8080:80", { published: 8081, target: 80, app_protocol: "tcp", "x-sticky": true }],
  "x-ingress": [{ host: "chat.test", sticky: true, tls: "off" }],
  "x-healthcheck": { tcp: ":80", interval: "1s", start_period: "1m" },
  deploy: { replicas: 3, update_config: { monitor: "0s" } },
});

const failed = (samples: readonly Sample[]) => samples.filter(({ status }) => status !== 200);
const byReplica = (samples: readonly Sample[]) => Map.groupBy(samples, ({ body }) => body);

t.test("load balancing on three nodes", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t, { firstDaemon: [] });
  const { hosts, watch } = cluster;
  const up = (version: string) => cluster.up("shop", { services: { web: web(version) } });
  const at = (port: number) => numbers.map((number) => ({ host: hosts.address(number), port }));
  /**
   * Runs load during an action: half of it POST, and half of each method on keep-alive connections.
   */
  async function during(perSecond: number, action: () => Promise<unknown>) {
    const job = { targets: at(8080), intervalMs: 1_000 / perSecond, timeoutMs: 30_000 };
    const load = hosts.startLoad({ ...job, keepAlive: true, isMixed: true });
    await load.started;
    await action();
    const samples = await load.stop();
    t.comment(
      `${samples.length} requests in ${samples.at(-1)?.atMs} ms, ${failed(samples).length} failed`,
    );
    return samples;
  }
  await up("1");

  await t.test(
    "300 requests to one node give each of three replicas about 100",
    { timeout },
    async (t) => {
      const groups = byReplica(await hosts.request(at(8080).slice(2), 300));
      t.equal(groups.size, 3);
      for (const { length } of groups.values()) t.ok(Math.abs(length - 100) <= 15, `${length}`);
    },
  );

  await t.test("address affinity picks the same replica on every node", async (t) => {
    const samples = await hosts.request(at(8081), 30);
    t.strictSame([failed(samples), byReplica(samples).size], [[], 1]);
  });

  await t.test("Socket.IO loses no message during a rolling update", { timeout }, async (t) => {
    const argv = [process.execPath, join(programs, "chat.mjs"), hosts.address(2), "chat.test"];
    const chat = hosts.open(neighbour.number, argv);
    const result = collect(chat);
    await once(chat.stdout, "data");
    await up("2").finally(() => chat.stdin.end());
    const responses: string[] = JSON.parse((await result).stdout);
    t.equal(responses.length, 100, `last response: ${responses.at(-1)}`);
    t.strictSame(new Set(responses.map((each) => each.replace(/^\S+ /, ""))), new Set(["1", "2"]));
  });

  await t.test(
    "no request fails during a rolling update at 500 requests/s",
    { timeout },
    async (t) => {
      const samples = await during(500, () => up("3"));
      t.strictSame(failed(samples), []);
      t.equal(byReplica(samples).size, 6);
    },
  );

  await t.test(
    "no request fails during scaling and a daemon kill at 300 requests/s",
    { timeout },
    async (t) => {
      const samples = await during(300, async () => {
        await cluster.skein("scale", "shop/web=5");
        await hosts.signalDaemon(2, "SIGKILL");
        hosts.startDaemon(2);
        await cluster.untilHealthy();
        await cluster.skein("scale", "shop/web=3");
      });
      t.strictSame(failed(samples), []);
      t.ok(
        byReplica(samples.filter(({ isKept }) => isKept)).size >= 5,
        "keep-alive connections reach the new replicas",
      );
    },
  );

  await t.test("killing a replica fails only in-flight POST requests", { timeout }, async (t) => {
    const { host, container } = await cluster.task("shop/web");
    const samples = await during(300, async () => {
      await cluster.run(host, "docker", "kill", container);
      await watch.until(
        "three replicas respond again",
        60_000,
        async () => byReplica(await hosts.request(at(8080), 18)).size === 3,
      );
    });
    const wasInFlight = ({ method, body = "" }: Sample) =>
      method === "POST" && body.includes("closed the connection before responding");
    t.strictSame(
      failed(samples).filter((each) => !wasInFlight(each)),
      [],
    );
  });
});
