import type { Test } from "tap";
import { listSharedLibraries } from "../../../scripts/demo/image.ts";
import { neighbour } from "../machines.ts";
import { allowedMs } from "../watch.ts";
import { type Cluster, numbers } from "./cluster.ts";
import { outsidePort } from "./outside.ts";
import { failures, libraries, type Probe, probing } from "./probe.ts";

/** The two projects that the suites share, and checks that several suites run. */

export const fixedAddress = /^198\.1[89]\.\d+\.\d+$/;
export const pinnedAddress = "10.98.0.77";

const callOut = (text: string) => `call udp ${neighbour.address} ${outsidePort} ${text}`;
const node = [process.execPath, ...listSharedLibraries(process.execPath)];
/** Keeps tasks from being rescheduled while their node is briefly down. */
const stays = { "x-failover": { after: "10m" } };

/** The main project. It declares no port except the one that `db` publishes. */
export function shop(cacheOn: number): object {
  return {
    "x-external": { payments: "www.outside.test", legacy: neighbour.address },
    networks: { back: { internal: true }, edge: { external: true } },
    services: {
      client: probing(`${callOut("from-client")} then serve client 7000`, [1], {
        links: ["db:database"],
        extra_hosts: [`pinned.outside.test=${pinnedAddress}`],
        volumes: node.map((path) => `${path}:${path}:ro`),
      }),
      web: probing("serve web 80", numbers, {
        networks: { default: { aliases: ["www"] }, back: {} },
        ...stays,
      }),
      db: probing("serve db 5432 22 514", [2], {
        container_name: "main-db",
        hostname: "db-host",
        networks: { default: { aliases: ["git"] }, edge: {} },
        ports: ["5140:514/udp"],
        ...stays,
      }),
      vault: probing(`${callOut("from-vault")} then serve vault 8200`, [1, 2], {
        networks: ["back"],
      }),
      ledger: probing("serve ledger 7100", [1, 2], { "x-network": { allow: ["web"] } }),
      cache: probing(`serve cache-on-${cacheOn} 6379`, [cacheOn]),
    },
  };
}

export const blog = {
  networks: { edge: { external: true } },
  services: {
    web: probing("serve blog 80", [1], { networks: ["default", "edge"] }),
    agent: probing("serve agent 9100", [2], { network_mode: "host" }),
    isolated: probing("serve isolated 80", [2], { network_mode: "none" }),
  },
};

export function within(t: Test, tookMs: number, promisedMs: number, what: string): void {
  t.ok(tookMs <= allowedMs(promisedMs), `${what}: ${tookMs} ms, limit ${promisedMs} ms`);
}

/** Returns the expected addresses of the names of `web`. Each replica reports its own. */
export async function namesOfWeb(from: Probe): Promise<Record<string, string | undefined>> {
  const web = await from.address("web");
  const replicas = await Promise.all(numbers.map((slot) => from.call(`web.${slot}:80`)));
  const slots = replicas.map(({ task }) => task);
  const same = ["web", "WeB", "web.shop", "web.shop.svc", "web.shop.svc.cluster.local", "www"];
  return {
    ...Object.fromEntries(same.map((name) => [name, web])),
    "web.2": slots[1],
    "web-2": slots[1],
    "tasks.web": slots.toSorted().join(),
    "nobody.shop.svc.cluster.local": "no such name",
  };
}

export async function checkNames(t: Test, from: Probe): Promise<void> {
  const wanted = await namesOfWeb(from);
  t.match(wanted["web"], fixedAddress);
  for (const library of libraries) {
    t.strictSame(await from.resolve(Object.keys(wanted), library), wanted, library);
  }
}

/** Moves `cache` to another node while the given clients keep connecting to it. */
export async function checkMove(t: Test, cluster: Cluster, to: number, callers: readonly Probe[]) {
  const addresses = () =>
    Promise.all(callers.flatMap((from) => [from.address("cache"), from.address("cache.1")]));
  const before = await addresses();
  const moved = cluster.up("shop", shop(to));
  const calls = await Promise.all(
    callers.map((from) =>
      from.callsDuring("cache:6379", async () => {
        await moved;
        await cluster.untilAnswers(from, "cache:6379");
        t.has(await from.call("cache:6379"), { by: `cache-on-${to}` });
      }),
    ),
  );
  t.equal((await cluster.task("shop/cache")).machine, to);
  t.strictSame(await addresses(), before);
  const times = failures(calls.flat()).flatMap(({ atMs, tookMs }) => [atMs, atMs + tookMs]);
  const gapMs = times.length === 0 ? 0 : Math.max(...times) - Math.min(...times);
  within(t, gapMs, 3_000, "outage duration");
}
