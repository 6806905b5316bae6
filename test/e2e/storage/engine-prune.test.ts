// Docker's prune commands, on the engine of a test host.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { engineUnavailable } from "../../../scripts/engines/engines.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? engineUnavailable("docker-new") ?? false;
const image = "skein-test/web:1";

/** `part` mounts a folder of the synced volume that `whole` mounts. */
const mounts = {
  whole: "./site:/data",
  part: "./site/uploads:/data",
  named: "data:/data",
  anonymous: "/data",
};

t.test("a prune deletes no data that a service uses", { skip, timeout: 300_000 }, async (t) => {
  await using hosts = await TestHosts.start(1, { engines: { 1: "docker-new" } });
  const watch = new ClusterObserver(t, hosts, [1]);
  await watch.startCluster({ flags: ["--runtime=docker"] });
  const skein = async (...args: string[]) => outputOf(args, await watch.skein(1, ...args));
  const sh = async (script: string) =>
    outputOf([script], await hosts.execAsync(1, ["sh", "-ec", script]));
  const untilKept = (count: number) =>
    watch.until(`${count} volumes are kept`, 60_000, async () => {
      const kept = await sh("docker ps --filter label=skein.keeper --format {{.Mounts}}");
      return kept.trim().split(",").filter(Boolean).length === count;
    });
  const prune = () => sh("docker system prune --all --volumes -f; docker volume prune --all -f");
  const read = (service: string) => skein("exec", `shop/${service}`, "cat", "/data/file");

  const directory = shortDirectory(t);
  mkdirSync(join(directory, "site", "uploads"), { recursive: true });
  const services = Object.entries(mounts).map(([name, mount]) => [
    name,
    { image, volumes: [mount] },
  ]);
  const project = { name: "shop", services: Object.fromEntries(services), volumes: { data: {} } };
  const file = join(directory, "compose.yaml");
  writeFileSync(file, JSON.stringify(project));
  await skein("up", "-f", file, "--sync", ".");
  for (const service of ["part", "named", "anonymous"])
    await skein("exec", `shop/${service}`, "sh", "-c", `echo ${service} >/data/file`);
  // The image is in no registry, so a container must keep it from being pruned.
  await sh(`docker run --detach --restart=always ${image}; docker volume create unused`);

  await skein("stop", "shop/whole");
  await untilKept(3);
  t.match(await prune(), /^unused$/m, "the prune deletes other volumes");
  t.equal(await read("part"), "part", "a folder of a synced volume survives");

  await hosts.kill(1);
  await hosts.start(1);
  await prune();
  hosts.startDaemon(1, "--runtime=docker");
  await watch.untilReady();
  for (const service of ["part", "named", "anonymous"]) {
    await watch.until(`${service} runs again`, 60_000, async () => {
      return (await watch.skein(1, "exec", `shop/${service}`, "hostname")).status === 0;
    });
    t.equal(await read(service), service, `${service} survives a prune before the daemon starts`);
  }

  await skein("stop", "shop/part", "shop/anonymous");
  await skein("scale", "shop/named=0");
  await prune();
  await skein("start", "shop/part", "shop/anonymous");
  await skein("scale", "shop/named=1");
  t.equal(await read("part"), "part", "the data of a stopped service survives");
  t.equal(await read("anonymous"), "anonymous", "so does its anonymous volume");
  t.equal(await read("named"), "named", "the data of a service without replicas survives");

  await skein("down", "-f", file, "--volumes", "--yes");
  t.notMatch(await sh("docker volume ls"), "shop_data", "down still deletes a kept volume");
  await untilKept(0);
});
