import type { Test } from "tap";
import { neighbour } from "../machines.ts";
import type { Cluster } from "./cluster.ts";
import { outsidePort } from "./outside.ts";
import { failures, type Probe } from "./probe.ts";

/** Checks that each target accepts one client and not the other, over TCP and UDP. */
async function checkOnly(
  t: Test,
  [allowed, barred]: readonly [Probe, Probe],
  targets: readonly string[],
  error = /^refused$/,
): Promise<void> {
  const checks = targets.flatMap((target) =>
    (["tcp", "udp"] as const).map(async (protocol) => {
      t.has(await allowed.call(target, protocol), { text: "hello" }, `${protocol} ${target}`);
      t.match(
        (await barred.call(target, protocol)).error ?? "",
        error,
        "the other client is denied",
      );
    }),
  );
  await Promise.all(checks);
}

/** Matches both a refusal and a timeout. */
const noWay = /./;

export async function separation(t: Test, cluster: Cluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const web = await cluster.inside("shop/web", 1);
  const blog = await cluster.inside("blog/web");
  const outside = `${neighbour.address}:${outsidePort}`;

  /** Returns the addresses of the service, a local replica and a remote one. */
  async function addressesOf(service: string, port: number): Promise<readonly string[]> {
    const found = await web.resolve([service, `${service}.1`, `${service}.2`]);
    return Object.values(found).map((address) => `${address}:${port}`);
  }

  // The checks are read-only and mostly wait for timeouts, so they run in parallel.
  t.jobs = 4;

  void t.test(
    "[F14] without a shared network, the name, virtual IP and bridge address are all unreachable",
    async (t) => {
      const names = ["vault", "vault.1", "tasks.vault", "vault.shop.svc.cluster.local"];
      t.strictSame(
        Object.values(await client.resolve(names, "glibc")),
        names.map(() => "no such name"),
      );
      await checkOnly(t, [web, client], await addressesOf("vault", 8200));
      await checkOnly(
        t,
        [web, client],
        [`${await cluster.ownAddress("shop/vault", 1)}:8200`],
        noWay,
      );
    },
  );

  void t.test("[F14] x-network.allow admits only the listed services", async (t) => {
    await checkOnly(t, [web, client], await addressesOf("ledger", 7100));
    await checkOnly(
      t,
      [web, client],
      [`${await cluster.ownAddress("shop/ledger", 1)}:7100`],
      noWay,
    );
  });

  void t.test("[L3] services with the same name in two namespaces are isolated", async (t) => {
    t.has(await client.call("web:80"), { by: "web" });
    t.has(await blog.call("web:80"), { by: "blog" });
    t.has(await client.call("web.blog:80"), { error: "no such name" });
    t.has(await blog.call("web.shop.svc.cluster.local:80"), { error: "no such name" });
    await checkOnly(t, [client, blog], [`${await client.address("web")}:80`]);
    await checkOnly(t, [client, blog], [`${await cluster.ownAddress("shop/web", 1)}:80`], noWay);
  });

  void t.test(
    "an external host that routes the range to a node reaches neither resolver nor virtual IPs",
    async (t) => {
      const route = ["198.18.0.0/15", "via", cluster.machines.address(1)];
      await cluster.run(neighbour.number, "ip", "route", "add", ...route);
      t.teardown(() => cluster.run(neighbour.number, "ip", "route", "del", ...route));
      const [machine, stranger] = [cluster.on(1), cluster.on(neighbour.number)];
      const db = await client.address("db");
      const ask = [
        "timeout",
        "2",
        "busybox",
        "nslookup",
        "db.shop.svc.cluster.local",
        "198.18.0.1",
      ];
      const [inside, outside] = await Promise.all([
        machine.run(...ask),
        stranger.run(...ask),
        checkOnly(
          t,
          [machine, stranger],
          [`${db}:5432`, `${await client.address("client.shop")}:7000`],
          noWay,
        ),
      ]);
      t.match(inside, db);
      t.notMatch(outside, db);
    },
  );

  void t.test("an internal network blocks egress from the moment a container starts", async (t) => {
    const vault = await cluster.inside("shop/vault", 1);
    await checkOnly(t, [web, vault], [outside], noWay);
    await vault.resolve(["from-vault.outside.test"]);
    t.match(cluster.heardOutside(), "from-client", "another container's first datagram arrives");
    t.notMatch(
      cluster.heardOutside(),
      "from-vault",
      "neither its datagram nor its DNS query leaves",
    );
    t.has(await vault.calls("web:80", 6), Array(6).fill({ by: "web" }));
  });

  void t.test("[L3] an external network connects the services of two projects", async (t) => {
    for (const name of ["db", "db.shop"]) t.has(await blog.call(`${name}:5432`), { by: "db" });
    t.has(
      await blog.call("git:22"),
      { error: "no such name" },
      "an alias is scoped to its network",
    );
    const db = await cluster.inside("shop/db");
    t.has(await db.call("web.blog:80"), { by: "blog" });
    t.has(await db.call("web:80"), { by: "web" }, "the client's own project takes precedence");
  });

  void t.test("a container without a network has no connectivity and no name", async (t) => {
    const isolated = await cluster.inside("blog/isolated");
    await checkOnly(
      t,
      [blog, isolated],
      [`${await blog.address("web")}:80`, outside],
      /unreachable/,
    );
    t.has(await blog.call("isolated:80"), { error: "no such name" });
  });
}

/** A container listens for tens of milliseconds before the rules know its address. */
export async function firstMoments(t: Test, cluster: Cluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const web = await cluster.inside("shop/web", 1);
  await t.test("[F14] a starting container is not reachable at its bridge address", async (t) => {
    const { container, slot } = await cluster.task("shop/ledger", 1);
    const own = async () => `${await cluster.ownAddress("shop/ledger", 1)}:7100`;
    const restart = async () => {
      await cluster.run(1, "docker", "kill", container);
      await cluster.untilAnswers(web, `ledger.${slot}:7100`);
    };
    // After one restart it has the lowest free address.
    await restart();
    const target = await own();
    const calls = await client.callsDuring(target, restart, 10);
    t.equal(await own(), target, "the container restarted at the probed address");
    t.equal(calls.length - failures(calls).length, 0, "no connection succeeds");
  });
}
