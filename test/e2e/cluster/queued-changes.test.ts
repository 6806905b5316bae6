import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { QueuedChangeView, StatusView, TaskView } from "../../../src/api/contract/index.ts";
import { docker, testImage, whyNoDocker } from "../../agent/runtime/docker-fixture.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** Queued changes without a quorum, on three daemons with a real engine. */

const skip = (await whyNoDocker()) ?? false;
/** Unique, because other tests share the engine. */
const namespace = `queued-${process.pid}`;

t.test("two of three daemons are lost", { skip, timeout: 380_000 }, async (t) => {
  const directory = shortDirectory(t);
  const nodes = [1, 2, 3].map(
    (number) =>
      new DemoNode({
        name: `n${number}`,
        address: `127.0.76.${number}`,
        directory,
        runtime: "docker",
        flags: ["--timing=lan"],
      }),
  );
  const [survivor, second, third] = nodes;
  if (survivor === undefined || second === undefined || third === undefined) {
    throw new Error("expected three nodes");
  }
  t.teardown(async () => {
    await Promise.all(nodes.map((node) => node.remove()));
    const left = [...(await containers("web")), ...(await containers("api"))];
    if (left.length > 0) await docker("rm", "-f", ...left);
  });

  const tasksOf = async (node: DemoNode) =>
    (await node.get<TaskView[]>(`/v1/tasks?namespace=${namespace}`)) ?? [];
  const servingOn = async (node: DemoNode, service: string) =>
    (await tasksOf(node)).filter(
      (task) => task.service === service && task.desired === "running" && task.status === "running",
    );
  const containers = async (service: string) => {
    const label = `label=skein.service=${namespace}/${service}`;
    const ids = await docker("ps", "-q", "--no-trunc", "--filter", label);
    return ids === "" ? [] : ids.split("\n");
  };
  const hasQuorum = async (node: DemoNode) =>
    (await node.get<StatusView>("/v1/status"))?.quorum.hasQuorum;
  const queue = async () => (await survivor.get<QueuedChangeView[]>("/v1/intents")) ?? [];
  const file = (name: string, replicas: number) => {
    const path = join(directory, `${name}.yaml`);
    const command = ["/bin/sh", "-c", "sleep 3600 & wait"];
    const service = { image: testImage, command, stop_grace_period: "1s", deploy: { replicas } };
    writeFileSync(path, JSON.stringify({ name: namespace, services: { [name]: service } }));
    return path;
  };

  await t.test("three daemons run a service", async (t) => {
    await startCluster(nodes);
    const up = await survivor.skein("up", "-f", file("web", 3));
    t.equal(up.status, 0, up.stderr);
    t.equal((await containers("web")).length, 3);
  });

  await t.test("without a quorum, the survivor still restarts its containers", async (t) => {
    const [own] = (await servingOn(survivor, "web")).filter(({ node }) => node === "n1");
    await Promise.all([second.stop("SIGKILL"), third.stop("SIGKILL")]);
    await until("the survivor has no quorum", async () => (await hasQuorum(survivor)) === false);
    if (own?.containerId == null) throw new Error("no container on the survivor");
    await docker("kill", own.containerId);
    await until(
      "its container runs again",
      async () => {
        const [again] = (await servingOn(survivor, "web")).filter(({ node }) => node === "n1");
        return again?.id === own.id && again.restarts > own.restarts;
      },
      { timeoutMs: 15_000 },
    );
    t.ok((await containers("web")).length >= 3);
  });

  await t.test("changes are queued, with exit code 5 and an explanation", async (t) => {
    const up = await survivor.skein("up", "-f", file("api", 2));
    t.equal(up.status, 5);
    t.match(up.stderr, `Queued: no quorum. "up ${namespace}/api" is stored on n1 as change 1`);
    const scale = await survivor.skein("scale", "web=2", "-n", namespace);
    t.equal(scale.status, 5, scale.stderr);
    const refused = await survivor.skein("rm", "--no-queue", `${namespace}/web`);
    t.equal(refused.status, 5);
    t.notMatch(refused.stderr, /Queued/);
    const unknown = await survivor.skein("rm", `${namespace}/nobody`);
    t.equal(unknown.status, 6, "an invalid change is not queued");
    const removal = await survivor.skein("rm", `${namespace}/web`);
    t.match(removal.stderr, /as change 3/);
    const list = await survivor.skein("ls");
    t.match(list.stdout, /^1 +n1 +up queued-\d+\/api +local +\S+ +Queued: no quorum *$/m);
    const cancelled = await survivor.skein("queue", "cancel", "3");
    t.match(cancelled.stdout, `cancelled 3: rm ${namespace}/web`);
  });

  await t.test("queued changes survive a daemon restart", async (t) => {
    await survivor.stop("SIGKILL");
    await survivor.start(undefined);
    const waiting = await queue();
    t.strictSame(
      waiting.map(({ number, change }) => [number, change]),
      [
        [1, `up ${namespace}/api`],
        [2, `scale ${namespace}/web=2`],
      ],
    );
  });

  await t.test(
    "when the quorum returns, they are applied and the replica counts are exact",
    async (t) => {
      await second.start(undefined);
      await until("nothing is queued", async () => (await queue()).length === 0);
      await until("all replicas run, and none on the lost node", async () => {
        const [web, api] = [await servingOn(survivor, "web"), await servingOn(survivor, "api")];
        const isHere = ({ node }: TaskView) => node !== "n3";
        return web.length === 2 && api.length === 2 && [...web, ...api].every(isHere);
      });
      const up = await survivor.skein("up", "-f", file("api", 2));
      t.match(up.stdout, /no changes/);
      await third.start(undefined);
      await until("the container counts match", async () => {
        return (await containers("web")).length === 2 && (await containers("api")).length === 2;
      });
      const down = await survivor.skein("down", "-n", namespace);
      t.equal(down.status, 0, down.stderr);
      t.strictSame(await containers("web"), []);
    },
  );
});
