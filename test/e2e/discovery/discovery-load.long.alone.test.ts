import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "./cluster.ts";
import { type Exchange, failures, parseExchanges, probeService } from "./probe.ts";

/** Each attempt is a DNS lookup, a new connection and one exchange, without retries. */

const skip = notLong ?? clusterUnavailable() ?? false;
const connectionsPerSecond = 500;
const totalMs = 300_000;
/** Settling time after each event. */
const settleMs = 10_000;
const timeout = 3 * totalMs;
t.setTimeout(timeout);

/** Only connections that start within the first `graceMs` may fail. */
type Event = readonly [what: string, trigger: () => Promise<unknown>, graceMs?: number];

function describe(connections: readonly Exchange[], since: number): string {
  const times = connections.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const [p50, p99, max] = [0.5, 0.99, 1].map((share) => times[Math.ceil(share * times.length) - 1]);
  const failed = [...Map.groupBy(failures(connections), ({ error }) => error)].map(
    ([error, some]) => {
      const at = some.map(({ atMs }) => atMs - since);
      return `${some.length} "${error}" from ${Math.min(...at)} to ${Math.max(...at)} ms`;
    },
  );
  return `${connections.length} connections, p50 ${p50}, p99 ${p99}, max ${max} ms; failed: ${failed.join(", ") || "none"}`;
}

t.test(
  "500 connections/s succeed for five minutes through updates and node faults",
  { skip, timeout },
  async (t) => {
    const cluster = await ProbeCluster.start(t);
    const { hosts } = cluster;
    const record = join(cluster.directory, "calls");
    writeFileSync(record, "");
    const intervalMs = (1_000 * numbers.length) / connectionsPerSecond;
    const up = (api: number, web: number) =>
      cluster.up("shop", {
        services: {
          api: probeService(`serve api-${api} 80`, numbers),
          web: probeService(`repeat api 80 ${intervalMs} /calls`, numbers, {
            environment: { VERSION: web },
            volumes: [`${record}:/calls`],
            depends_on: ["api"],
            deploy: {
              replicas: numbers.length,
              update_config: { monitor: "0s", order: "start-first" },
            },
          }),
        },
      });
    async function restartDaemon(): Promise<void> {
      await hosts.signalDaemon(2, "SIGTERM");
      hosts.startDaemon(2);
      await cluster.untilHealthy();
    }
    // Drain last, so that the other events hit nodes that have both clients and replicas.
    const events: readonly Event[] = [
      ["an update of the servers", () => up(2, 1)],
      ["an update of the clients", () => up(2, 2)],
      ["scaling up", () => cluster.skein("scale", "-n", "shop", "api=6")],
      ["scaling down", () => cluster.skein("scale", "-n", "shop", "api=3")],
      ["a restarted daemon", restartDaemon],
      ["a killed proxy", () => cluster.signalProxy(2, "KILL"), 3_000],
      ["nft flush ruleset", () => cluster.run(2, "nft", "flush", "ruleset"), 5_000],
      ["a restarted Docker", () => hosts.restartEngine(2), 5_000],
      ["a drained node", () => cluster.skein("node", "drain", "m3")],
    ];

    await up(1, 1);
    const spans = [];
    for (const [what, trigger, graceMs] of events) {
      const since = Date.now();
      await Promise.all([trigger().then(() => sleep(settleMs)), sleep(totalMs / events.length)]);
      spans.push({ what, graceMs, since });
    }
    const endedAt = Date.now();
    await cluster.skein("stop", "-n", "shop", "web");

    // A connection is attributed to the event during which it ended.
    const all = parseExchanges(readFileSync(record, "utf8"));
    for (const [index, { what, graceMs = -Infinity, since }] of spans.entries()) {
      const until = spans[index + 1]?.since ?? endedAt;
      const connections = all.filter(
        ({ atMs, tookMs }) => atMs + tookMs >= since && atMs + tookMs < until,
      );
      const late = failures(connections).filter(({ atMs }) => atMs - since > graceMs);
      t.equal(late.length, 0, `${what}: ${describe(connections, since)}`);
      t.ok(
        connections.length > (0.9 * connectionsPerSecond * (until - since)) / 1_000,
        "the load was sustained",
      );
    }
  },
);
