import { writeFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import t from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import {
  docker,
  startRegistry,
  testImage,
  whyNoRegistry,
} from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { sharedAddress as address, useSharedNode } from "../shared-node.ts";

/** Everyday commands on one node with the real engine. */

const skip = await whyNoNode();

/** A web server that responds with its variable. */
const web = (message: string) => ({
  image: testImage,
  ...shortTimeouts,
  environment: { MESSAGE: message },
  ...shell('mkdir -p /www && echo "$MESSAGE" >/www/index.html && exec httpd -f -p 8080 -h /www'),
  "x-healthcheck": { http: ":8080/", interval: "1s", timeout: "1s" },
});

t.test("everyday commands on a single node", { skip, timeout: 240_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await useSharedNode();
  const { node } = one;
  const up = async (name: string, manifest: object) => {
    const file = join(directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify(manifest));
    const { status, stderr } = await node.skein("up", "-f", file);
    t.equal(status, 0, stderr);
    return file;
  };
  const tasks = async (namespace: string) => await node.json<TaskView[]>("ps", "-n", namespace);
  const running = async (namespace: string) =>
    (await tasks(namespace)).filter(({ status }) => status === "running");

  const noRegistry = whyNoRegistry();
  await using registry = noRegistry === false ? await startRegistry() : undefined;
  const pushed = `127.0.0.1:${registry?.port}/seen:1`;
  t.teardown(async () => (registry === undefined ? undefined : await docker("rmi", "-f", pushed)));

  await t.test("ps shows the same containers, images and ports as the engine", async (t) => {
    if (registry === undefined) t.comment(`no digest is compared: ${noRegistry}`);
    else {
      await docker("tag", testImage, pushed);
      await docker("push", "-q", pushed);
    }
    const image = registry === undefined ? testImage : pushed;
    const seen = { ...web("seen"), image, ports: ["8080"] };
    await up("seen", { name: "kinds", services: { web: seen } });
    const shown = await running("kinds");
    const [task] = shown;
    if (task?.containerId == null) throw new Error("no task with a container runs");
    const own = ["--filter", `label=skein.node=${task.nodeId}`];
    const ids = (await docker("ps", "-q", "--no-trunc", ...own)).split("\n");
    t.strictSame(ids, [task.containerId], "ps lists exactly the running containers");
    if (registry !== undefined) {
      t.equal(await docker("inspect", "-f", "{{.Config.Image}}", task.containerId), task.image);
      const digests = await docker("image", "inspect", "-f", "{{.RepoDigests}}", image);
      t.match(digests, `/seen@${task.image.split("@")[1]}`);
    }
    t.equal(task.node, "n1");
    const port = Number(/(\d+)->8080/.exec(task.ports.join(" "))?.[1]);
    const published = await docker("port", task.containerId, "8080");
    t.match(published, `:${port}`);
    t.equal(
      await fetchBody({ host: address, port }),
      "seen",
      "the task responds on the port shown",
    );
  });

  await t.test("restart replaces the containers, and stop keeps only the spec", async (t) => {
    const ids = async () => (await running("kinds")).map(({ containerId }) => containerId);
    const before = await ids();
    const restarted = await node.skein("restart", "kinds/web");
    t.equal(restarted.status, 0, restarted.stderr);
    const after = await ids();
    t.equal(after.length, before.length);
    t.notOk(after.some((id) => before.includes(id)));
    t.match((await node.skein("history", "kinds/web")).stdout, /restart/);
    t.equal((await node.skein("stop", "kinds/web")).status, 0);
    t.strictSame(await ids(), []);
    t.match((await node.skein("ls", "-n", "kinds")).stdout, /web .*0\/0 \(stopped\)/);
    t.equal((await node.skein("start", "kinds/web")).status, 0);
    t.equal((await ids()).length, before.length);
  });

  await t.test("a service that is exported, removed and deployed again is unchanged", async (t) => {
    const exported = (await node.skein("export", "-n", "kinds")).stdout;
    t.equal((await node.skein("rm", "kinds/web")).status, 0);
    const file = join(directory, "exported.yaml");
    writeFileSync(file, exported);
    t.equal((await node.skein("up", "-f", file)).status, 0);
    t.equal((await node.skein("export", "-n", "kinds")).stdout, exported);
    t.equal((await running("kinds")).length, 1);
  });

  const three = ["tiny", "tiny-two", "tiny-three"];
  await t.test("one app runs three times, each with its own name, variable and host", async (t) => {
    const services = Object.fromEntries(
      three.map((name) => [
        name,
        {
          ...web(`this is ${name}`),
          deploy: { replicas: 3, resources: { limits: { memory: "32M" } } },
          "x-ingress": [`${name}.localhost:8080`],
        },
      ]),
    );
    const file = await up("three", { name: "kinds", services });
    await one.until("nine replicas run", 30_000, async () => {
      const all = await running("kinds");
      return all.filter(({ service }) => three.includes(service)).length === 9;
    });
    for (const name of three) {
      const response = await fetchBody({ host: address, port: 8080, name: `${name}.localhost` });
      t.equal(response, `this is ${name}`);
    }
    for (const { containerId, service } of await running("kinds")) {
      if (!three.includes(service)) continue;
      const limit = await docker("inspect", "-f", "{{.HostConfig.Memory}}", containerId ?? "");
      t.equal(limit, String(32 * 2 ** 20), "each has its memory limit");
    }
    const down = await node.skein("down", "-f", file);
    t.strictSame(
      down.stdout.trim().split("\n"),
      three.map((name) => `removed kinds/${name}`).sort(),
    );
    t.equal((await running("kinds")).length, 1, "a service that is not in the file remains");
    t.equal((await node.skein("ns", "rm", "kinds")).status, 0);
    t.equal((await tasks("kinds")).length, 0);
  });

  await t.test(
    "namespaces are created implicitly and can hold the same service name",
    async (t) => {
      for (const namespace of ["kinds", "kinds2"]) {
        const manifest = { name: namespace, services: { web: web(namespace) } };
        await up(namespace, manifest);
        await up(namespace, manifest);
        t.equal((await running(namespace)).length, 1, "a second up changes nothing");
      }
      t.equal((await node.skein("ns", "rm", "kinds2")).status, 0);
      t.equal((await running("kinds")).length, 1, "removing one namespace leaves the other");
    },
  );
});

/** Returns a response's trimmed body. */
function fetchBody(target: {
  readonly host: string;
  readonly port: number;
  readonly name?: string;
}) {
  const { host, port, name = host } = target;
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  get({ host, port, path: "/", headers: { host: name }, timeout: 5_000 }, (response) => {
    let body = "";
    response.on("data", (chunk) => {
      body += chunk;
    });
    response.on("end", () => resolve(body.trim()));
  }).on("error", reject);
  return promise;
}
