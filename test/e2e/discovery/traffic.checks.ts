import type { Test } from "tap";
import { collect, neighbour } from "../test-hosts.ts";
import { numbers, type ProbeCluster } from "./cluster.ts";
import { outsidePort } from "./outside.ts";
import { failures, probeImage } from "./probe.ts";
import { assertWithin, checkMove } from "./shop.ts";

export async function traffic(t: Test, cluster: ProbeCluster): Promise<void> {
  const { hosts } = cluster;
  const client = await cluster.inside("shop/client");

  await t.test("TCP reaches an undeclared port on another node", async (t) => {
    t.has(await client.connect("db:5432"), { by: "db", text: "hello" });
  });

  await t.test("UDP works within a node and across nodes", async (t) => {
    for (const on of [2, 3]) {
      const web = await cluster.inside("shop/web", on);
      t.has(await web.connect("db:5432", "udp"), { by: "db", text: "hello" }, `from m${on}`);
    }
  });

  await t.test("the server sees the client's virtual IP, and can connect back to it", async (t) => {
    const own = await client.address("client.1");
    for (const on of [1, 2]) {
      const { slot } = await cluster.task("shop/web", on);
      for (const protocol of ["tcp", "udp"] as const) {
        t.has(
          await client.connect(`web.${slot}:80`, protocol),
          { from: own },
          `${protocol}, m${on}`,
        );
      }
      const web = await cluster.inside("shop/web", on);
      t.has(await web.connect(`${own}:7000`), { by: "client", task: own });
    }
  });

  await t.test("conntrack entries of fast path connections expire quickly", async (t) => {
    const { slot } = await cluster.task("shop/web", 1);
    const [own, web] = [await client.address("client.1"), await client.address(`web.${slot}`)];
    t.has(await client.connect(`${web}:80`), { from: own });
    t.has(await client.connect("db:5432"), { from: own });
    const isTracked = async (connection: string) =>
      (await cluster.run(1, "cat", "/proc/net/nf_conntrack")).match(` tcp .* ${connection} `) !==
      null;
    const isExpired = async () => !(await isTracked(`dst=${web} .* dst=${own}`));
    await cluster.watch.until("the conntrack entry expires", 5_000, isExpired);
    t.ok(
      await isTracked(`dst=${await client.address("db")}`),
      "the entry of a cross-node connection remains",
    );
  });

  await t.test("a container reaches itself through its own service", async (t) => {
    const own = await client.address("client.1");
    t.has(await client.connect("client:7000"), { task: own }, "by its short name");
    for (const name of ["client.shop", "client.1"]) {
      t.has(await client.connect(`${name}:7000`), { task: own, from: own }, name);
    }
    const connections = await (await cluster.inside("shop/web")).connectMany("web:80", 60);
    t.strictSame(failures(connections), []);
    t.equal(new Set(connections.map(({ task }) => task)).size, 3, "all replicas get connections");
  });

  await t.test(
    "a published UDP port is served on every node, even without a local replica",
    async (t) => {
      for (const number of numbers) {
        const target = `${hosts.address(number)}:5140`;
        t.has(
          await cluster.on(neighbour.number).connect(target, "udp"),
          { by: "db" },
          `m${number}`,
        );
      }
    },
  );

  /** Starts a program on the first host and waits until it listens. Returns its stop function. */
  async function listen(...argv: readonly string[]) {
    const child = hosts.open(1, ["sh", "-c", '"$@" 2>&1 & read _; kill $!; wait', "-", ...argv]);
    const result = collect(child);
    let output = "";
    child.stdout.on("data", (chunk) => {
      output += chunk;
    });
    const untilPrinted = (text: string) =>
      cluster.watch.until(`"${text}" is printed`, 10_000, () => output.includes(text));
    await untilPrinted("listen");
    return async (last = "") => {
      await untilPrinted(last).finally(() => child.stdin.end());
      return (await result).stdout;
    };
  }

  await t.test("traffic between nodes is encrypted and uses only the cluster port", async (t) => {
    const stop = await listen("tcpdump", "--immediate-mode", "-lnqtA", "-i", "eth0", "ip");
    for (const protocol of ["tcp", "udp"] as const) {
      t.has(await client.connect("db:5432", protocol, "needle4711"), { text: "needle4711" });
    }
    await client.connect(`${neighbour.address}:${outsidePort}`, "udp", "sent-in-plain");
    const captured = await stop("sent-in-plain");
    t.notOk(captured.includes("needle4711"));
    const packets = (captured.match(/^IP \S+ > .*/gm) ?? []).filter(
      (line) => !line.includes(neighbour.address),
    );
    t.ok(packets.length >= 4, `${packets.length} packets`);
    t.strictSame(
      packets.filter((line) => !/\.7946\b.* tcp /.test(line)),
      [],
    );
  });

  await t.test(
    "web:80 and git:22 reach the services although the host uses ports 80 and 22",
    async (t) => {
      const run = ["docker", "run", "-d", "--name=other", "-p", "80:80", probeImage];
      await cluster.run(1, ...run, "/musl", "serve", "other", "80");
      t.teardown(() => cluster.run(1, "docker", "rm", "-f", "other"));
      const stop = await listen(`${cluster.probes}/musl`, "serve", "sshd", "22");
      t.teardown(() => stop());
      t.has(await client.connectMany("web:80", 12), Array(12).fill({ by: "web" }));
      t.has(await client.connect("git:22"), { by: "db" });
      for (const target of ["web:22", "git:80"]) {
        t.has(await client.connect(target), { error: "refused" }, `${target} is refused`);
      }
      const outside = cluster.on(neighbour.number);
      t.has(await outside.connect(`${hosts.address(1)}:80`), { by: "other" });
      t.has(await outside.connect(`${hosts.address(1)}:22`), { by: "sshd" });
    },
  );

  await t.test("a host network container connects by name and accepts connections", async (t) => {
    const [agent, web] = [await cluster.inside("blog/agent"), await cluster.inside("blog/web")];
    t.has(await agent.connect("web:80"), { by: "blog" });
    t.has(await agent.connect(`www.outside.test:${outsidePort}`), { from: hosts.address(2) });
    t.has(await web.connect("agent:9100"), { by: "agent" });
    t.has(
      await web.connect("agent:7946"),
      { error: "refused" },
      "the host's other ports are not exposed",
    );
  });

  await t.test(
    "a service that moves to another node keeps its address and responds within 3 s",
    (t) => checkMove(t, cluster, 1, [client]),
  );

  await t.test(
    "a port without a listener is refused within 50 ms, even with no replica",
    async (t) => {
      const address = await client.address("cache");
      async function checkRefused(target: string): Promise<void> {
        const { error, tookMs } = await client.connect(target);
        t.equal(error, "refused");
        assertWithin(t, tookMs, 50, target);
      }
      await checkRefused(`${address}:80`);
      await checkRefused(`${await client.address("db")}:81`);
      await cluster.skein("scale", "-n", "shop", "cache=0");
      t.equal(await client.address("cache"), address);
      await checkRefused(`${address}:6379`);
      await cluster.skein("scale", "-n", "shop", "cache=1");
      await cluster.untilReachable(client, `${address}:6379`);
    },
  );
}
