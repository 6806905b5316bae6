import type { Test } from "tap";
import { neighbour } from "../machines.ts";
import type { Cluster } from "./cluster.ts";
import { manyAddresses, outsidePort, wildcard } from "./outside.ts";
import { exchangesIn, libraries, probeImage, probing } from "./probe.ts";
import { checkNames, fixedAddress, namesOfWeb, pinnedAddress } from "./shop.ts";

/** A script that resolves each `TYPE NAME` argument with the Node.js resolver. */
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
    "[F7] [F8] short, full, slot and alias names resolve equally on every node, with musl and glibc",
    async (t) => {
      const far = await cluster.inside("shop/web", 3);
      await checkNames(t, far);
      const wanted = await namesOfWeb(client);
      t.strictSame(await far.resolve(Object.keys(wanted)), wanted);
    },
  );

  await t.test(
    "[F8] the Node.js resolver gets the same results, and no data for an AAAA query",
    async (t) => {
      const wanted = await namesOfWeb(client);
      const found = await byNode([...Object.keys(wanted).map((name) => `A ${name}`), "AAAA web"]);
      t.strictSame(found, [...Object.values(wanted), "ENODATA"]);
    },
  );

  await t.test(
    "external names resolve, including answers that need TCP, and extra_hosts takes precedence",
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
      t.strictSame(strange, [], "musl without TCP support gets a subset");
    },
  );

  await t.test(
    "a wildcard in the host's search domain does not shadow service names",
    async (t) => {
      t.equal(
        await cluster.on(1).address("db"),
        wildcard.address,
        "the host itself resolves the wildcard",
      );
      for (const library of libraries) {
        const found = await client.resolve(["db", "vault"], library);
        t.match(found, { db: fixedAddress, vault: "no such name" }, library);
      }
    },
  );

  await t.test("[F7] links, container_name and hostname resolve to the service", async (t) => {
    for (const name of ["database", "main-db", "db-host"]) {
      t.has(await client.call(`${name}:5432`), { by: "db" }, name);
    }
    const web = await cluster.inside("shop/web");
    t.has(
      await web.call("database:5432"),
      { error: "no such name" },
      "a link is private to the service that declares it",
    );
  });

  await t.test("[F8] a replica's address has a PTR name that resolves back to it", async (t) => {
    const [name, address] = ["web.2.shop.svc.cluster.local", await client.address("web.2")];
    for (const library of libraries) {
      t.equal(await client.run(`/${library}`, "reverse", address), name, library);
    }
    t.equal(await client.address(name), address);
  });

  await t.test("[F11] x-external aliases an external name or address", async (t) => {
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
    "[F7] short jobs that reuse bridge addresses reach db at startup, each with its own virtual IP",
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

  await t.test("[F7] an init container reaches db at startup", async (t) => {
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
