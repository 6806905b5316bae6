import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import type { SettingView } from "../../../src/api/contract/cluster/settings.ts";
import { until } from "../../until.ts";
import { clusterDirectory, joinCluster, startCluster } from "../process-cluster.ts";

/** The status of a request that a proxy on loopback forwards for a client on the internet. */
function askAsOutsider({ address }: DemoNode): Promise<number> {
  const headers = { host: "shop.test", "x-forwarded-for": "203.0.113.9" };
  return new Promise((resolve) => {
    http
      .get({ host: address, port: 8080, headers, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode ?? 0);
      })
      .on("error", () => resolve(0));
  });
}

t.test("settings that belong to the cluster", { timeout: 340_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const [image] = makeDirectories(directory);
  const create = (n: number, ...flags: readonly string[]) =>
    new DemoNode({
      name: `n${n}`,
      address: `127.0.195.${n}`,
      directory,
      runtime: "process",
      flags,
    });
  const n1 = create(1, "--trusted-proxy=127.0.0.0/8");
  const n2 = create(2);
  const must = async (node: DemoNode, ...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    if (status !== 0) throw new Error(stderr);
    t.comment(`skein ${args.join(" ")}\n${stdout}${stderr}`);
    return stdout + stderr;
  };
  const set = (...flags: readonly string[]) => must(n1, "node", "settings", "set", ...flags);
  const hasAlert = async (reason: string) =>
    JSON.stringify(await n1.get("/v1/attention")).includes(`"${reason}"`);
  const untilStatus = (node: DemoNode, status: number) =>
    until(
      `${node.name} responds with ${status}`,
      async () => (await askAsOutsider(node)) === status,
    );
  await startCluster([n1]);
  const route = { host: "shop.test", port: 8080, tls: "off", allow: ["127.0.0.0/8"] };
  const web = { image, "x-ingress": [route], deploy: { update_config: { monitor: "1s" } } };
  writeFileSync(join(directory, "compose.yaml"), JSON.stringify({ services: { web } }));
  await must(n1, "up", "-n", "shop", "-f", join(directory, "compose.yaml"));

  await t.test("a node that joins never admits an outsider", async (t) => {
    const statuses = new Set<number>();
    const refuses = async () => statuses.add(await askAsOutsider(n2)).has(403);
    await Promise.all([
      joinCluster([n1], [n2]),
      until("n2 refuses", refuses, { timeoutMs: 90_000 }),
    ]);
    t.notOk(statuses.has(200));
    t.match(await must(n1, "node", "settings", "show"), /127.0.0.0\/8 +the cluster, adopted/);
  });

  await t.test("one command changes all nodes, except where a flag overrides it", async (t) => {
    t.match(await set("--trusted-proxy", "192.0.2.10"), /takes precedence on n1/);
    await untilStatus(n2, 200);
    t.equal(await askAsOutsider(n1), 403);
    await until("the difference alerts", () => hasAlert("settings_differ"));
    await set("--trusted-proxy", "127.0.0.0/8");
    await untilStatus(n2, 403);
    await until("the alert ends", async () => !(await hasAlert("settings_differ")));
  });

  await t.test("an invalid value is refused", async (t) => {
    const refusal = async (...flags: readonly string[]) =>
      (await n1.skein("node", "settings", "set", ...flags)).stderr;
    t.match(await refusal("--trusted-proxy", "lan"), /--trusted-proxy: "lan" is not/);
    t.match(await refusal("--dns-hook-zone", "example.com"), /requires --dns-hook/);
    t.match(await refusal(), /Give a setting to change/);
  });

  await t.test("a voter that lacks the DNS hook alerts", async (t) => {
    const hook = join(directory, "dns-hook");
    await set("--dns-hook", hook);
    await until("the missing hook alerts", () => hasAlert("program_missing"));
    t.match((await n1.skein("status")).stdout, /DNS hook needs/);
    writeFileSync(hook, "#!/bin/sh\n");
    chmodSync(hook, 0o755);
    await until("the alert ends", async () => !(await hasAlert("program_missing")));
  });

  await t.test("the outbound proxy gets its password, which is stored sealed", async (t) => {
    const logins: string[] = [];
    const proxy = http.createServer((request, response) => {
      logins.push(request.headers["proxy-authorization"] ?? "");
      response.end();
    });
    t.teardown(() => void proxy.close().closeAllConnections());
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const { port } = proxy.address() as AddressInfo;
    writeFileSync(join(directory, "proxy"), `http://ann:Marmalade@127.0.0.1:${port}\n`);
    await set("--outbound-proxy-file", join(directory, "proxy"));
    await must(n1, "node", "address", "set", "--hook", "http://hook.test/");
    t.equal(logins.at(-1), `Basic ${btoa("ann:Marmalade")}`);
    await must(n1, "node", "address", "rm", "--yes");
    t.notMatch(await must(n2, "node", "settings", "show"), "Marmalade");
    t.notMatch(readFileSync(join(n2.dataDirectory, "skein-settings.json"), "utf8"), "Marmalade");
    t.notMatch(JSON.stringify(await n2.get("/v1/status")), "cannot apply");
  });

  await t.test("a backup brings them into a new cluster, except for the proxy", async (t) => {
    const file = join(directory, "backup");
    await must(n1, "backup", file, "--no-secrets");
    const n3 = create(3);
    await startCluster([n3]);
    t.match(await must(n3, "restore", file), /outbound proxy \S+ is not restored/);
    const restored = (await n3.get<SettingView[]>("/v1/settings"))?.filter(({ value }) => value);
    t.strictSame(
      restored?.map(({ name }) => name),
      ["trusted-proxy", "dns-hook"],
    );
    await untilStatus(n3, 403);
    await n3.remove();
  });

  await t.test("a node keeps them through a reboot without a quorum", async (t) => {
    await n2.remove();
    await n1.remove();
    await n2.start(undefined);
    await untilStatus(n2, 403);
    t.notMatch(JSON.stringify(await n2.get("/v1/status")), "cannot apply");
  });
});
