import type { Test } from "tap";
import { neighbour } from "../machines.ts";
import type { Cluster } from "./cluster.ts";
import { outsidePort } from "./outside.ts";
import { failures, type Probe } from "./probe.ts";

/** Each target answers one caller and not the other, by TCP and by UDP. */
async function checkOnly(
  t: Test,
  [allowed, barred]: readonly [Probe, Probe],
  targets: readonly string[],
  error = /^refused$/,
): Promise<void> {
  const checks = targets.flatMap((target) =>
    (["tcp", "udp"] as const).map(async (protocol) => {
      t.has(await allowed.call(target, protocol), { text: "hello" }, `${protocol} ${target}`);
      t.match((await barred.call(target, protocol)).error ?? "", error, "but not for the other");
    }),
  );
  await Promise.all(checks);
}

/** Refused or dropped. */
const noWay = /./;

export async function separation(t: Test, cluster: Cluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const web = await cluster.inside("shop/web", 1);
  const blog = await cluster.inside("blog/web");
  const outside = `${neighbour.address}:${outsidePort}`;

  /** The service, and replicas on the caller's machine and on another. */
  async function addressesOf(service: string, port: number): Promise<readonly string[]> {
    const found = await web.resolve([service, `${service}.1`, `${service}.2`]);
    return Object.values(found).map((address) => `${address}:${port}`);
  }

  // They change nothing, and much of their time is a wait for what must not come.
  t.jobs = 4;

  void t.test(
    "[F14] without a common network there is no name, the address refuses, and the container's own leads nowhere",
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

  void t.test("[F14] x-network.allow lets in those that it lists, and nobody else", async (t) => {
    await checkOnly(t, [web, client], await addressesOf("ledger", 7100));
    await checkOnly(
      t,
      [web, client],
      [`${await cluster.ownAddress("shop/ledger", 1)}:7100`],
      noWay,
    );
  });

  void t.test("[L3] two namespaces have a web each, and neither reaches the other's", async (t) => {
    t.has(await client.call("web:80"), { by: "web" });
    t.has(await blog.call("web:80"), { by: "blog" });
    t.has(await client.call("web.blog:80"), { error: "no such name" });
    t.has(await blog.call("web.shop.svc.cluster.local:80"), { error: "no such name" });
    await checkOnly(t, [client, blog], [`${await client.address("web")}:80`]);
    await checkOnly(t, [client, blog], [`${await cluster.ownAddress("shop/web", 1)}:80`], noWay);
  });

  void t.test(
    "a neighbour that routes the range to a machine can use neither resolver nor addresses",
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

  void t.test("an internal network has no way out, from a container's first instant", async (t) => {
    const vault = await cluster.inside("shop/vault", 1);
    await checkOnly(t, [web, vault], [outside], noWay);
    await vault.resolve(["from-vault.outside.test"]);
    t.match(cluster.heardOutside(), "from-client", "the first datagram of another arrives");
    t.notMatch(cluster.heardOutside(), "from-vault", "neither its own does, nor its question");
    t.has(await vault.calls("web:80", 6), Array(6).fill({ by: "web" }));
  });

  void t.test(
    "[L3] an external network joins the services of two projects that are on it",
    async (t) => {
      for (const name of ["db", "db.shop"]) t.has(await blog.call(`${name}:5432`), { by: "db" });
      t.has(await blog.call("git:22"), { error: "no such name" }, "an alias is of one network");
      const db = await cluster.inside("shop/db");
      t.has(await db.call("web.blog:80"), { by: "blog" });
      t.has(await db.call("web:80"), { by: "web" }, "its own project comes first");
    },
  );

  void t.test("a container without a network reaches nobody, and has no name", async (t) => {
    const hermit = await cluster.inside("blog/hermit");
    await checkOnly(t, [blog, hermit], [`${await blog.address("web")}:80`, outside], /unreachable/);
    t.has(await blog.call("hermit:80"), { error: "no such name" });
  });
}

/** A container listens some tens of milliseconds before the rules know its address. */
export async function firstMoments(t: Test, cluster: Cluster): Promise<void> {
  const client = await cluster.inside("shop/client");
  const web = await cluster.inside("shop/web", 1);
  await t.test("[F14] a container that starts is not reached at its own address", async (t) => {
    const { container, slot } = await cluster.task("shop/ledger", 1);
    const own = async () => `${await cluster.ownAddress("shop/ledger", 1)}:7100`;
    const restart = async () => {
      await cluster.run(1, "docker", "kill", container);
      await cluster.untilAnswers(web, `ledger.${slot}:7100`);
    };
    // From then on it has the lowest address that is free.
    await restart();
    const target = await own();
    const calls = await client.callsDuring(target, restart, 10);
    t.equal(await own(), target, "it has come back at the address that was called");
    t.equal(calls.length - failures(calls).length, 0, "none is answered");
  });
}
