import type { Test } from "tap";
import { collect, neighbour } from "../machines.ts";
import { type Cluster, numbers } from "./cluster.ts";
import { outsidePort } from "./outside.ts";
import { failures, probeImage } from "./probe.ts";
import { checkMove, within } from "./shop.ts";

export async function traffic(t: Test, cluster: Cluster): Promise<void> {
  const { machines } = cluster;
  const client = await cluster.inside("shop/client");

  await t.test(
    "[F7] [F14] TCP reaches a port that was never declared, on another machine",
    async (t) => {
      t.has(await client.call("db:5432"), { by: "db", text: "hello" });
    },
  );

  await t.test(
    "[F14] a datagram is answered, from the same and from another machine",
    async (t) => {
      for (const on of [2, 3]) {
        const web = await cluster.inside("shop/web", on);
        t.has(await web.call("db:5432", "udp"), { by: "db", text: "hello" }, `from m${on}`);
      }
    },
  );

  await t.test("the server sees the caller's fixed address, and can call back to it", async (t) => {
    const own = await client.address("client.1");
    for (const on of [1, 2]) {
      const { slot } = await cluster.task("shop/web", on);
      for (const protocol of ["tcp", "udp"] as const) {
        t.has(await client.call(`web.${slot}:80`, protocol), { from: own }, `${protocol}, m${on}`);
      }
      const web = await cluster.inside("shop/web", on);
      t.has(await web.call(`${own}:7000`), { by: "client", task: own });
    }
  });

  await t.test("the kernel soon forgets a call that it has led past the proxy", async (t) => {
    const { slot } = await cluster.task("shop/web", 1);
    const [own, web] = [await client.address("client.1"), await client.address(`web.${slot}`)];
    t.has(await client.call(`${web}:80`), { from: own });
    t.has(await client.call("db:5432"), { from: own });
    const remembers = async (call: string) =>
      (await cluster.run(1, "cat", "/proc/net/nf_conntrack")).match(` tcp .* ${call} `) !== null;
    const isForgotten = async () => !(await remembers(`dst=${web} .* dst=${own}`));
    await cluster.watch.until("the engine would find nothing to delete", 5_000, isForgotten);
    t.ok(await remembers(`dst=${await client.address("db")}`), "unlike one to another machine");
  });

  await t.test("a container reaches its own service, and itself through it", async (t) => {
    const own = await client.address("client.1");
    t.has(await client.call("client:7000"), { task: own }, "by a name on which it could listen");
    for (const name of ["client.shop", "client.1"]) {
      t.has(await client.call(`${name}:7000`), { task: own, from: own }, name);
    }
    const calls = await (await cluster.inside("shop/web")).calls("web:80", 60);
    t.strictSame(failures(calls), []);
    t.equal(new Set(calls.map(({ task }) => task)).size, 3, "all replicas get calls");
  });

  await t.test(
    "[F10] a published UDP port answers on every node, also without a replica",
    async (t) => {
      for (const number of numbers) {
        const target = `${machines.address(number)}:5140`;
        t.has(await cluster.on(neighbour.number).call(target, "udp"), { by: "db" }, `m${number}`);
      }
    },
  );

  /** Starts a program on the first machine, which says when it listens; gives what ends it. */
  async function listen(...argv: readonly string[]) {
    const child = machines.open(1, ["sh", "-c", '"$@" 2>&1 & read _; kill $!; wait', "-", ...argv]);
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

  await t.test("[F15] between machines there is one port, and nothing readable", async (t) => {
    const stop = await listen("tcpdump", "--immediate-mode", "-lnqtA", "-i", "eth0", "ip");
    for (const protocol of ["tcp", "udp"] as const) {
      t.has(await client.call("db:5432", protocol, "needle4711"), { text: "needle4711" });
    }
    await client.call(`${neighbour.address}:${outsidePort}`, "udp", "sent-in-plain");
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
    "web:80 and git:22 are the services, though Docker publishes 80 and the machine listens on 22",
    async (t) => {
      const run = ["docker", "run", "-d", "--name=other", "-p", "80:80", probeImage];
      await cluster.run(1, ...run, "/musl", "serve", "other", "80");
      t.teardown(() => cluster.run(1, "docker", "rm", "-f", "other"));
      const stop = await listen(`${cluster.probes}/musl`, "serve", "sshd", "22");
      t.teardown(() => stop());
      t.has(await client.calls("web:80", 12), Array(12).fill({ by: "web" }));
      t.has(await client.call("git:22"), { by: "db" });
      for (const target of ["web:22", "git:80"]) {
        t.has(await client.call(target), { error: "refused" }, `${target} is nobody`);
      }
      const outside = cluster.on(neighbour.number);
      t.has(await outside.call(`${machines.address(1)}:80`), { by: "other" });
      t.has(await outside.call(`${machines.address(1)}:22`), { by: "sshd" });
    },
  );

  await t.test("a container on its machine's network calls by name, and is called", async (t) => {
    const [agent, web] = [await cluster.inside("blog/agent"), await cluster.inside("blog/web")];
    t.has(await agent.call("web:80"), { by: "blog" });
    t.has(await agent.call(`www.outside.test:${outsidePort}`), { from: machines.address(2) });
    t.has(await web.call("agent:9100"), { by: "agent" });
    t.has(await web.call("agent:7946"), { error: "refused" }, "the machine's ports are not its");
  });

  await t.test(
    "[F9] with all replicas replaced on another machine the address is the same, and answers within 3 s",
    (t) => checkMove(t, cluster, 1, [client]),
  );

  await t.test(
    "[F9] a port where nobody listens is refused within 50 ms, also with no replica",
    async (t) => {
      const address = await client.address("cache");
      async function checkRefused(target: string): Promise<void> {
        const { error, tookMs } = await client.call(target);
        t.equal(error, "refused");
        within(t, tookMs, 50, target);
      }
      await checkRefused(`${address}:80`);
      await checkRefused(`${await client.address("db")}:81`);
      await cluster.skein("scale", "-n", "shop", "cache=0");
      t.equal(await client.address("cache"), address);
      await checkRefused(`${address}:6379`);
      await cluster.skein("scale", "-n", "shop", "cache=1");
      await cluster.untilAnswers(client, `${address}:6379`);
    },
  );
}
