import type { Test } from "tap";
import { neighbour } from "../machines.ts";
import type { Cluster } from "./cluster.ts";
import { manyAddresses, outsidePort, wildcard } from "./outside.ts";
import { exchangesIn, libraries, probeImage, probing } from "./probe.ts";
import { checkNames, fixedAddress, namesOfWeb, pinnedAddress } from "./shop.ts";

/** Prints what Node's own resolver finds for each `TYPE NAME` of its arguments. */
const nodeResolves = `
  const ask = ([type, name]) => dns.promises.resolve(name, type).then(
    (found) => found.sort().join(),
    ({ code }) => (code === "ENOTFOUND" ? "no such name" : code),
  );
  Promise.all(process.argv.slice(1).map((each) => ask(each.split(" "))))
    .then((all) => console.log(all.join("\\n")));`;

export async function resolving(t: Test, cluster: Cluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const byNode = async (questions: readonly string[]) =>
    (await client.run(process.execPath, "-e", nodeResolves, ...questions)).split("\n");

  await t.test(
    "[F7] [F8] short and full names, replicas and aliases resolve with musl and glibc, the same on every machine",
    async (t) => {
      const far = await cluster.inside("shop/web", 3);
      await checkNames(t, far);
      const wanted = await namesOfWeb(client);
      t.strictSame(await far.resolve(Object.keys(wanted)), wanted);
    },
  );

  await t.test(
    "[F8] Node's resolver finds the same, and no error in a question for IPv6",
    async (t) => {
      const wanted = await namesOfWeb(client);
      const found = await byNode([...Object.keys(wanted).map((name) => `A ${name}`), "AAAA web"]);
      t.strictSame(found, [...Object.values(wanted), "ENODATA"]);
    },
  );

  await t.test(
    "outside names resolve, also where the answer needs TCP; extra_hosts wins",
    async (t) => {
      const wanted = {
        "www.outside.test": neighbour.address,
        "pinned.outside.test": pinnedAddress,
        "missing.outside.test": "no such name",
      };
      for (const library of libraries) {
        t.strictSame(await client.resolve(Object.keys(wanted), library), wanted, library);
      }
      const many = "many.outside.test";
      t.strictSame(await client.resolve([many], "glibc"), { [many]: manyAddresses.join() });
      const { [many]: some = "" } = await client.resolve([many], "musl");
      const strange = some.split(",").filter((each) => !manyAddresses.includes(each));
      t.strictSame(strange, [], "a musl that knows no TCP gets some of them");
    },
  );

  await t.test("a wildcard in the machine's search domain does not take db away", async (t) => {
    t.equal(await cluster.on(1).address("db"), wildcard.address, "the machine falls for it");
    for (const library of libraries) {
      const found = await client.resolve(["db", "vault"], library);
      t.match(found, { db: fixedAddress, vault: "no such name" }, library);
    }
  });

  await t.test("[F7] links, container_name and hostname are names of a service", async (t) => {
    for (const name of ["database", "main-db", "db-host"]) {
      t.has(await client.call(`${name}:5432`), { by: "db" }, name);
    }
    const web = await cluster.inside("shop/web");
    t.has(await web.call("database:5432"), { error: "no such name" }, "a link is its maker's");
  });

  await t.test("[F8] a replica's address has a name, which leads back to it", async (t) => {
    const [name, address] = ["web.2.shop.svc.cluster.local", await client.address("web.2")];
    for (const library of libraries) {
      t.equal(await client.run(`/${library}`, "reverse", address), name, library);
    }
    t.equal(await client.address(name), address);
  });

  await t.test("[F11] x-external names another name or an address outside", async (t) => {
    const wanted = { payments: neighbour.address, legacy: neighbour.address };
    for (const library of libraries) {
      t.strictSame(await client.resolve(Object.keys(wanted), library), wanted, library);
    }
    t.strictSame(await byNode(["CNAME payments"]), ["www.outside.test"]);
    t.has(await client.call(`payments:${outsidePort}`), { by: "outside" });
  });

  const edge = { networks: { default: { name: "edge", external: true } } };
  const firstAct = "call tcp db 5432 first";

  await t.test(
    "[F7] short jobs that take over each other's place on the bridge call db as their first act, each as itself",
    async (t) => {
      const count = 6;
      const job = (on: number) =>
        probing(firstAct, [on], {
          deploy: {
            mode: "replicated-job",
            replicas: count,
            restart_policy: { condition: "none" },
          },
          "x-job": { parallelism: 3 },
        });
      await cluster.up("batch", { ...edge, services: { near: job(2), far: job(3) } });
      const calls = exchangesIn(await cluster.skein("logs", "-n", "batch"));
      t.match(calls, Array(2 * count).fill({ by: "db", from: fixedAddress }));
      t.equal(new Set(calls.map(({ from }) => from)).size, 2 * count);
      await cluster.skein("down", "-n", "batch");
    },
  );

  await t.test("[F7] an init container calls db as its first act", async (t) => {
    const services = {
      migrate: { image: probeImage, command: `/glibc ${firstAct}`, "x-pod": "site", restart: "no" },
      app: probing("serve app 80", [3], {
        "x-pod": "site",
        depends_on: { migrate: { condition: "service_completed_successfully" } },
      }),
    };
    await cluster.up("pod", { ...edge, services });
    const calls = exchangesIn(await cluster.skein("logs", "-n", "pod", "site", "-c", "migrate"));
    const app = await cluster.inside("pod/site");
    t.has(calls, [{ by: "db", from: await app.address("site.1") }]);
    await cluster.skein("down", "-n", "pod");
  });
}
