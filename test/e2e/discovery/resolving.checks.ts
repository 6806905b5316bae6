import type { Test } from "tap";
import { hasWhole } from "../../match-whole.ts";
import { neighbour } from "../test-hosts.ts";
import type { ProbeCluster } from "./cluster.ts";
import { manyAddresses, outsidePort, wildcard } from "./outside.ts";
import { libraries, parseExchanges, probeImage, probeService } from "./probe.ts";
import { checkNames, expectedWebNames, pinnedAddress, virtualIpPattern } from "./shop.ts";

/** A script that resolves each `TYPE NAME` argument with the Node.js resolver. */
const nodeResolves = `
  const ask = ([type, name]) => dns.promises.resolve(name, type).then(
    (found) => found.sort().join(),
    ({ code }) => (code === "ENOTFOUND" ? "no such name" : code),
  );
  Promise.all(process.argv.slice(1).map((each) => ask(each.split(" "))))
    .then((all) => console.log(all.join("\\n")));`;

export async function resolving(t: Test, cluster: ProbeCluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const byNode = async (questions: readonly string[]) =>
    (await client.run(process.execPath, "-e", nodeResolves, ...questions)).split("\n");

  await t.test(
    "short, full, slot and alias names resolve equally on every node, with musl and glibc",
    async (t) => {
      const remote = await cluster.inside("shop/web", 3);
      await checkNames(t, remote);
      const expected = await expectedWebNames(client);
      t.strictSame(await remote.resolve(Object.keys(expected)), expected);
    },
  );

  await t.test(
    "the Node.js resolver gets the same results, and no data for an AAAA query",
    async (t) => {
      const expected = await expectedWebNames(client);
      const found = await byNode([...Object.keys(expected).map((name) => `A ${name}`), "AAAA web"]);
      t.strictSame(found, [...Object.values(expected), "ENODATA"]);
    },
  );

  await t.test(
    "external names resolve, including answers that need TCP, and extra_hosts takes precedence",
    async (t) => {
      const expected = {
        "www.outside.test": neighbour.address,
        "pinned.outside.test": pinnedAddress,
        "missing.outside.test": "no such name",
      };
      for (const library of libraries) {
        t.strictSame(await client.resolve(Object.keys(expected), library), expected, library);
      }
      const many = "many.outside.test";
      t.strictSame(await client.resolve([many], "glibc"), { [many]: manyAddresses.join() });
      const { [many]: some = "" } = await client.resolve([many], "musl");
      const unexpected = some.split(",").filter((each) => !manyAddresses.includes(each));
      t.strictSame(unexpected, [], "musl without TCP support gets a subset");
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
        t.match(found, { db: virtualIpPattern, vault: "no such name" }, library);
      }
    },
  );

  await t.test("links, container_name and hostname resolve to the service", async (t) => {
    for (const name of ["database", "main-db", "db-host"]) {
      t.has(await client.connect(`${name}:5432`), { by: "db" }, name);
    }
    const web = await cluster.inside("shop/web");
    t.has(
      await web.connect("database:5432"),
      { error: "no such name" },
      "a link is private to the service that declares it",
    );
  });

  await t.test("a replica's address has a PTR name that resolves back to it", async (t) => {
    const [name, address] = ["web.2.shop.svc.cluster.local", await client.address("web.2")];
    for (const library of libraries) {
      t.equal(await client.run(`/${library}`, "reverse", address), name, library);
    }
    t.equal(await client.address(name), address);
  });

  await t.test("x-external aliases an external name or address", async (t) => {
    const expected = { payments: neighbour.address, legacy: neighbour.address };
    for (const library of libraries) {
      t.strictSame(await client.resolve(Object.keys(expected), library), expected, library);
    }
    t.strictSame(await byNode(["CNAME payments"]), ["www.outside.test"]);
    t.has(await client.connect(`payments:${outsidePort}`), { by: "outside" });
  });

  const edge = { networks: { default: { name: "edge", external: true } } };
  const connectAtStart = "call tcp db 5432 first";

  await t.test(
    "short jobs that reuse bridge addresses reach db at startup, each with its own virtual IP",
    async (t) => {
      const count = 6;
      const job = (on: number) =>
        probeService(connectAtStart, [on], {
          deploy: {
            mode: "replicated-job",
            replicas: count,
            restart_policy: { condition: "none" },
          },
          "x-job": { parallelism: 3 },
        });
      await cluster.up("batch", { ...edge, services: { near: job(2), far: job(3) } });
      const connections = parseExchanges(await cluster.skein("logs", "-n", "batch"));
      t.match(connections, Array(2 * count).fill({ by: "db", from: virtualIpPattern }));
      t.equal(new Set(connections.map(({ from }) => from)).size, 2 * count);
      await cluster.skein("down", "-n", "batch");
    },
  );

  await t.test("an init container reaches db at startup", async (t) => {
    const services = {
      migrate: {
        image: probeImage,
        command: `/glibc ${connectAtStart}`,
        "x-pod": "site",
        restart: "no",
      },
      app: probeService("serve app 80", [3], {
        "x-pod": "site",
        depends_on: { migrate: { condition: "service_completed_successfully" } },
      }),
    };
    await cluster.up("pod", { ...edge, services });
    const connections = parseExchanges(
      await cluster.skein("logs", "-n", "pod", "site", "-c", "migrate"),
    );
    const app = await cluster.inside("pod/site");
    hasWhole(t, connections, [{ by: "db", from: await app.address("site.1") }]);
    await cluster.skein("down", "-n", "pod");
  });
}
