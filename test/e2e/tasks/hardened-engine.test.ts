import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { engineUnavailable } from "../../../scripts/engines/engines.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { classicStore, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? engineUnavailable("docker-new") ?? false;

const compose = `name: shop
services:
  web:
    image: skein-test/web:1
    secrets: [{source: token, mode: 0400}]
    volumes: ["./site:/site"]
  api: {image: "skein-test/web:2"}
secrets: {token: {file: ./token}}
`;

t.test("an engine with userns-remap and icc: false", { skip, timeout: 300_000 }, async (t) => {
  await using hosts = await TestHosts.start(1, {
    engines: { 1: "docker-new" },
    dockerSettings: { 1: { ...classicStore, "userns-remap": "daemon", icc: false } },
  });
  const watch = new ClusterObserver(t, hosts, [1]);
  await watch.startCluster();
  const directory = shortDirectory(t);
  mkdirSync(join(directory, "site"));
  for (const [name, text] of Object.entries({
    "compose.yaml": compose,
    token: "hush",
    "site/f": "a",
  }))
    writeFileSync(join(directory, name), text);
  t.match(await hosts.skein(1, "up", "-f", join(directory, "compose.yaml")), { status: 0 });
  const web = hosts.docker(1, "ps", "-qf", "name=shop-web").stdout.trim();
  const inside = (line: string) => hosts.docker(1, "exec", web, "sh", "-ec", line).stdout;
  t.match(inside("cat /proc/self/uid_map"), /0 +100000/);
  t.equal(inside("cat /run/secrets/token"), "hush", "a secret is readable by its owner");
  t.equal(
    inside("cd /site; echo b >>f; echo c >g; cat f g"),
    "ab\nc\n",
    "synced files are writable",
  );
  t.match(inside("busybox timeout 20 wget -qO- api"), / 2\n/, "services on one node can connect");
});
