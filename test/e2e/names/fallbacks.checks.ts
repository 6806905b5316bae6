import { join } from "node:path";
import type { Test } from "tap";
import type { Cluster } from "./cluster.ts";
import { exchangesIn, probing } from "./probe.ts";
import { checkMove, checkNames } from "./shop.ts";

const lacking = [
  { number: 1, what: "nft", tools: ["nft"], way: "iptables", far: "db:5432" },
  { number: 2, what: "any firewall", tools: ["nft", "iptables"], way: "route", far: "client:7000" },
] as const;

/** Checks the fallback backends. It degrades every host permanently, so it must run last. */
export async function fallbacks(t: Test, cluster: Cluster): Promise<void> {
  const { machines } = cluster;
  const callers = { 1: await cluster.inside("shop/client"), 2: await cluster.inside("shop/db") };
  await Promise.all(
    lacking.map(async ({ number, tools }) => {
      // SIGINT also stops the proxy.
      await machines.signalDaemon(number, "SIGINT");
      // The proxy leaves its isolation rules, which a host without nft would never have had.
      await cluster.run(number, "nft", "delete table ip skein; delete table bridge skein");
      for (const tool of tools) {
        await cluster.run(number, "sh", "-c", `mount --bind /dev/null "$(which ${tool})"`);
      }
      machines.startDaemon(number);
    }),
  );
  await cluster.untilWhole();
  await Promise.all(lacking.map(({ number, far }) => cluster.untilAnswers(callers[number], far)));
  const doctor = await machines.skein(1, "doctor");

  for (const { number, what, way, far } of lacking) {
    await t.test(
      `[F7] without ${what}, names resolve and an undeclared port on another node is reachable`,
      async (t) => {
        t.match(
          doctor.stdout,
          new RegExp(`^m${number} .* ${way}$`, "m"),
          "doctor reports the backend",
        );
        t.has(await callers[number].call(far), { text: "hello" });
        await checkNames(t, callers[number]);
      },
    );
  }

  await t.test(
    "[F9] with both fallback backends, a virtual IP follows its replicas to another node",
    (t) => checkMove(t, cluster, 2, Object.values(callers)),
  );

  await t.test("[F7] a plain process and a container reach each other by name", async (t) => {
    await cluster.skein("rm", "-n", "shop", "web");
    await machines.signalDaemon(3, "SIGTERM");
    machines.startDaemon(3, "--runtime=process");
    await cluster.untilWhole();
    const plain = probing("", [3], {
      image: join(cluster.probes, "glibc"),
      command: "call tcp db 5432 first then serve plain $$SKEIN_PORT_8080",
      expose: ["8080"],
    });
    const networks = { default: { name: "edge", external: true } };
    await cluster.up("laptop", { networks, services: { plain } });
    await cluster.untilAnswers(callers[2], "plain:8080");
    t.has(exchangesIn(await cluster.skein("logs", "-n", "laptop")), [{ by: "db" }]);
    t.has(await callers[2].call("plain.laptop:8080"), { by: "plain" });
  });
}
