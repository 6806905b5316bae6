import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { readCodeBlocks } from "../../docs/code-blocks.ts";
import { shortTimeouts } from "../one-node.ts";
import { neighbour } from "../test-hosts.ts";
import { skip as noStorage, StorageCluster } from "./cluster.ts";

const skip = noStorage || (spawnSync("which", ["keepalived"]).status !== 0 && "needs keepalived");
const witness = 3;
const address = neighbour.address.replace(/\d+$/, "100");

t.test("the recipe for two servers and a witness", { skip, timeout: 540_000 }, async (t) => {
  const options = { dialOutOnly: witness, openPorts: [8080], allowsVrrp: true };
  const cluster = await StorageCluster.start(t, options);
  const { signal } = new AbortController();
  const volume = async () => (await cluster.api().call("listProtectedVolumes", { signal }))[0];
  const untilProtected = () =>
    cluster.until("the volume is protected", async () => (await volume())?.state === "protected");
  const untilServed = () =>
    cluster.until("the address responds", async () => {
      const curl = ["curl", "-fsm2", "--noproxy", "*", `http://${address}:8080/`];
      return (await cluster.hosts.execAsync(neighbour.number, curl)).stdout !== "";
    });

  const typed: string[] = [];
  const run = async (line: string) => {
    typed.push(line);
    const local = line.replace("n3", `m${witness}`).replace("192.0.2.100", address);
    await cluster.skein(local.replace(/^skein /, ""));
  };
  await run("skein node cordon n3");
  await run("skein node address set 192.0.2.100 --constraint node.hostname!=n3");
  await run("skein voters");
  const blocks = readCodeBlocks("how-to/high-availability.md", "Two servers and a witness");
  t.strictSame(blocks, [typed.join("\n")], "these are the commands of the page");
  await cluster.until("all three vote", async () => (await cluster.watch.voters(1)) === 3);

  const image = "skein-test/web:1";
  const services = {
    db: { ...shortTimeouts, image, volumes: ["data:/data"], ports: ["8080:80"] },
    web: { ...shortTimeouts, image, deploy: { ...shortTimeouts.deploy, replicas: 3 } },
  };
  const volumes = { data: { "x-copies": 2 } };
  const file = join(cluster.directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "shop", services, volumes }));
  await cluster.skein(`up -f ${file}`);
  await untilProtected();
  await untilServed();
  const copies = (await volume())?.copies ?? [];
  t.strictSame(copies.map(({ node }) => node).sort(), ["m1", "m2"], "the servers have the copies");

  await cluster.skein("exec db mkdir /data/order");
  const { id } = JSON.parse(await cluster.skein("volume snapshot shop_data --json"));
  await cluster.until("both servers have the write", async () =>
    new RegExp(`${id} .*m\\d.*m\\d`).test(await cluster.skein("volume snapshots shop_data")),
  );
  const primary = Number(copies.find(({ role }) => role === "primary")?.node.slice(1));
  await cluster.cutPower(primary);
  await untilServed();
  t.match(await cluster.skein("exec db ls /data"), "order", "the other server has taken over");
  t.equal(await cluster.sh(witness, "docker ps --all --quiet"), "", "the witness runs nothing");

  await cluster.boot(primary);
  await untilProtected();
  await cluster.cutPower(witness);
  await cluster.skein("scale shop/web=2 --no-queue");
  t.match(await cluster.skein("exec db ls /data"), "order", "the servers need no witness");
});
