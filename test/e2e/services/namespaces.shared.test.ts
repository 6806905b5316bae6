import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { request } from "../../../scripts/demo/cluster.ts";
import type { ServiceView, TaskView } from "../../../src/api/contract/index.ts";
import { docker, removeVolumes, testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { sharedAddress as address, useSharedNode } from "../shared-node.ts";

/** Namespaces, removal, quotas and priorities through the CLI, on the real engine. */

const skip = await whyNoNode();
const volume = `data-${process.pid}`;
const port = 8091;

t.test("namespaces on the real engine", { skip, timeout: 380_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await useSharedNode();
  const { node } = one;
  t.teardown(() => removeVolumes(`kinds_${volume}`, `kinds3_${volume}`));
  const waits = shell("sleep 3600 & wait");
  const file = (name: string, services: Readonly<Record<string, object>>, top: object = {}) => {
    const path = join(directory, `${name}.yaml`);
    const each = Object.entries(services).map(([key, service]) => [
      key,
      { image: testImage, ...shortTimeouts, ...waits, ...service },
    ]);
    writeFileSync(path, JSON.stringify({ ...top, services: Object.fromEntries(each) }));
    return path;
  };
  const names = async () =>
    (await node.json<ServiceView[]>("ls")).map(({ namespace, name }) => `${namespace}/${name}`);
  const up = async (path: string, ...flags: readonly string[]) => {
    const result = await node.skein("up", "-f", path, ...flags);
    t.equal(result.status, 0, result.stderr);
  };

  await t.test("down by file, by name and by namespace removes nothing else", async (t) => {
    const top = { name: "kinds" };
    const first = file("first", { web: {}, debug: { profiles: ["debug"] } }, top);
    const mounts = { volumes: [`${volume}:/data`] };
    const second = file("second", { db: mounts }, { ...top, volumes: { [volume]: {} } });
    await up(first);
    await up(second);
    await up(file("other", { web: {} }, { name: "kinds2" }));
    t.strictSame(await names(), ["kinds/db", "kinds/web", "kinds2/web"]);
    const byFile = await node.skein("down", "-f", first);
    t.match(byFile, { status: 0, stdout: "removed kinds/web\n" });
    t.strictSame(await names(), ["kinds/db", "kinds2/web"]);
    t.equal((await node.skein("down", "-f", first)).status, 6, "there is nothing left of it");
    const byName = await node.skein("rm", "kinds/db");
    t.match(byName.stdout, /removed kinds\/db\nkept the data of volume \S*data-\d+ on n1/);
    const bySpace = await node.skein("ns", "rm", "kinds2");
    t.match(bySpace.stdout, "removed kinds2/web");
    t.strictSame(await names(), []);
    t.equal(await docker("ps", "-q", "--filter", "label=skein.service=kinds2/web"), "");
  });

  await t.test(
    "removing a namespace deletes its containers and routes, and keeps its volumes",
    async (t) => {
      const serves = shell(
        "mkdir -p /www && echo here >/www/index.html && exec httpd -f -p 8080 -h /www",
      );
      const web = {
        ...serves,
        ports: [`${port}:8080`],
        "x-ingress": ["gone.localhost:8080"],
        volumes: ["/scratch", `${volume}:/data`],
        deploy: { replicas: 2 },
      };
      const migrate = { ...shell("echo done"), deploy: { mode: "replicated-job" } };
      const whole = file("whole", { web, migrate }, { name: "kinds3", volumes: { [volume]: {} } });
      await up(whole);
      const own = ["--filter", "name=^kinds3-"];
      const ids = (await docker("ps", "-aq", ...own)).split("\n");
      t.equal(ids.length, 3, "the job's container still exists");
      const format = "{{range .Mounts}}{{.Name}} {{end}}";
      const mounts = new Set((await docker("inspect", "-f", format, ...ids)).split(/\s+/));
      t.equal(mounts.size, 3, "one for each replica and one for both");
      const byName = { host: address, port: 8080, hostHeader: "gone.localhost" };
      t.equal(await request({ host: address, port }), "here");
      t.equal(await request(byName), "here");

      const removed = await node.skein("ns", "rm", "kinds3");
      t.equal(removed.status, 0, removed.stderr);
      t.equal(await docker("ps", "-aq", ...own), "");
      const left = (await docker("volume", "ls", "-q")).split("\n").filter((id) => mounts.has(id));
      t.teardown(() => removeVolumes(...left));
      t.strictSame(new Set(left), mounts, "no data is lost");
      t.match(removed.stderr, "anonymous volumes are kept on n1");
      t.match(removed.stdout, `kept the data of volume kinds3_${volume} on n1`);
      await t.rejects(request({ host: address, port }), { code: "ECONNREFUSED" });
      await t.rejects(request(byName), /status 404/);
      t.notMatch((await node.skein("ns", "ls")).stdout, /kinds3/);
    },
  );

  await t.test("a deploy above the quota is rejected with the numbers", async (t) => {
    const set = await node.skein("ns", "quota", "kinds", "--tasks", "2", "--memory", "64m");
    t.match(set.stdout, /kinds +0 +0\/2 +0 +0B\/64M/);
    const memory = { resources: { reservations: { memory: "16M" } } };
    const path = (replicas: number) =>
      file("limited", { web: { deploy: { replicas, ...memory } } }, { name: "kinds" });
    const refused = await node.skein("up", "-f", path(3));
    t.equal(refused.status, 8);
    t.match(refused.stderr, /in namespace kinds: the limit is 2 tasks.*from 0 tasks to 3 tasks/);
    await up(path(2));
    t.match((await node.skein("ns", "ls")).stdout, /kinds +1 +2\/2 +0 +32M\/64M/);
    t.equal((await node.skein("ns", "rm", "kinds")).status, 0);
    t.match(await node.skein("ns", "ls"), { stdout: /NAMESPACE/ }, "the quota is removed too");
    t.notMatch((await node.skein("ns", "ls")).stdout, /kinds/);
  });

  await t.test("a higher priority preempts a lower one, which returns afterwards", async (t) => {
    const [view] =
      (await node.get<readonly { cpu: { capacityMillis: number } }[]>("/v1/nodes")) ?? [];
    const cpus = String((0.6 * (view?.cpu.capacityMillis ?? 0)) / 1_000);
    const most = { resources: { reservations: { cpus } } };
    await up(file("low", { low: { deploy: most } }, { name: "kinds" }));
    const high = file("high", { high: { deploy: most, "x-priority": 100 } }, { name: "kinds" });
    const planned = await node.skein("plan", "-f", high);
    t.match(planned.stdout, /kinds\/low: 1 -> 0 tasks/, "plan shows the preemption");
    await up(high);
    const running = async (service: string) =>
      (await node.json<TaskView[]>("ps", `kinds/${service}`)).filter(
        ({ desired, status }) => desired === "running" && status === "running",
      ).length;
    t.equal(await running("high"), 1);
    t.equal(await running("low"), 0);
    const why = await node.skein("why", "kinds/low");
    t.match(why.stdout, /Preempted by kinds\/high\.1 \(priority 100 > 0\)/);
    t.equal((await node.skein("rm", "kinds/high")).status, 0);
    await one.until("the lower one is back", 20_000, async () => (await running("low")) === 1);
  });
});
