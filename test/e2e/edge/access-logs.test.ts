import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { DemoNode, request, skein } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { until } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const get = ({ address }: DemoNode, path: string, hostHeader = "shop.test") =>
  request({ host: address, port: 8080, hostHeader, path }).catch(messageOf);

t.test("access logs on three nodes", { timeout: 400_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const [image] = makeDirectories(directory);
  const create = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.217.${n}`, directory, runtime: "process" });
  const nodes = [create(1), create(2), create(3)] as const;
  const [n1, n2, n3] = nodes;
  const deploy = async (name: string, document: object) => {
    writeFileSync(join(directory, name), JSON.stringify(document));
    const { status, stderr } = await n1.skein("up", "-n", "shop", "-f", join(directory, name));
    if (status !== 0) throw new Error(stderr);
  };
  const up = (isLogged: boolean) => {
    const route = { host: "shop.test", port: 8080, access_log: isLogged };
    const web = { image, "x-ingress": [route], deploy: { update_config: { monitor: "1s" } } };
    return deploy("compose.yaml", { services: { web } });
  };
  const logs = (...flags: readonly string[]) => n1.skein("logs", "--access", ...flags);
  const entries = async (...flags: readonly string[]) =>
    (await logs(...flags)).stdout
      .split("\n")
      .filter(Boolean)
      .map((line) => JSON.parse(line));
  const containers = async () =>
    (await n1.get<TaskView[]>("/v1/tasks"))?.map(({ containerId }) => containerId);
  await startCluster([n1, n2, n3]);

  await t.test("turning them on replaces no container", async (t) => {
    await up(false);
    t.match((await logs("web")).stderr, /No route of shop\/web has an access log/);
    const before = await containers();
    await up(true);
    await until("every node logs", async () => {
      for (const node of nodes) await get(node, "/?first");
      return (
        new Set((await entries("web", "--grep", '"status":200')).map(({ node }) => node)).size === 3
      );
    });
    t.equal(before?.length, 1);
    t.strictSame(await containers(), before);
  });

  await t.test("one command merges the requests of all nodes", async (t) => {
    const since = new Date().toISOString();
    for (const node of nodes) await get(node, `/${node.name}?token=SECRET`);
    const found = await entries("web", "--since", since);
    matchWhole(
      t,
      found,
      nodes.map(({ name }) => ({
        node: name,
        namespace: "shop",
        service: "web",
        path: `/${name}`,
      })),
    );
    t.notMatch(JSON.stringify(found), "SECRET");
    t.strictSame(await n2.json("logs", "--access", "--tail", "2"), found.slice(1));
    t.match((await logs("web.1")).stderr, /Name its service/);
  });

  await t.test("an annotated Ingress logs for the service behind it", async (t) => {
    const backend = { service: { name: "web", port: { number: 8080 } } };
    await deploy("ingress.yaml", {
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: { name: "front", annotations: { "skein.internal/access-log": "true" } },
      spec: {
        rules: [
          { host: "front.test", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } },
        ],
      },
    });
    await until("it is routed", async () =>
      (await get(n2, "/", "front.test")).startsWith("version"),
    );
    matchWhole(t, await entries("web", "--tail", "1"), [
      { route: "front.test/", service: /^web$/ },
    ]);
  });

  await t.test("follow reports a stopped daemon, then the requests of that time", async (t) => {
    const follower = spawn(skein, ["logs", "--access", "-f", "--tail", "1", "web"], {
      env: { ...process.env, SKEIN_HOST: n1.socketPath },
    });
    t.teardown(() => follower.kill());
    const lines = createInterface(follower.stdout)[Symbol.asyncIterator]();
    const notes = createInterface(follower.stderr)[Symbol.asyncIterator]();
    await lines.next();
    await n3.stop("SIGKILL");
    await get(n3, "/unattended");
    await get(n2, "/live");
    t.has(JSON.parse(`${(await lines.next()).value}`), { node: "n2", path: "/live" });
    t.match((await notes.next()).value, /^access logs are missing from n3/);
    await n3.start(undefined);
    t.has(JSON.parse(`${(await lines.next()).value}`), { node: "n3", path: "/unattended" });
  });
});
