// Measures the proxy's latency at a fixed request rate, and the cost of idle connections.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { UnableToRun } from "./errors.ts";
import { residentMib } from "./processes.ts";
import { small } from "./proxy-loads.ts";
import { alternate, countResponses, runLoad } from "./proxy-rates.ts";
import { type Contender, host } from "./proxy-testbed.ts";
import { type BenchOptions, type Case, median, toCase } from "./report.ts";

const request = `GET /${small.bodyBytes} HTTP/1.1\r\nHost: ${host}\r\n\r\n`;
const shareOfRate = 0.7;
const idleConnections = 15_000;
const idleKibMax = 7;

type PaceOptions = BenchOptions & { readonly pace: string };

export function buildPace(directory: string): string {
  const program = join(directory, "pace");
  execFileSync("musl-gcc", ["-O2", "-o", program, join(import.meta.dirname, "proxy-pace.c")]);
  return program;
}

async function measureAtRate(
  { port }: Contender,
  perSecond: number,
  { pace, seconds, signal }: PaceOptions,
) {
  const command = [pace, port, request, small.bodyBytes, perSecond, seconds].map(String);
  const [p50, p99] = (await runLoad(command, signal)).split(" ");
  return { p50: Number(p50), p99: Number(p99) };
}

/** Runs both at the same rate, a share of the peer's maximum. */
export async function compareLatency(
  ours: Contender,
  peer: Contender,
  options: PaceOptions,
): Promise<readonly Case[]> {
  // Use the median: one lucky sample would overload both in every round.
  const [rates = []] = await alternate([peer], options, (contender, seconds) =>
    countResponses(contender, small, { ...options, seconds }),
  );
  const rate = Math.round((shareOfRate * median(rates)) / options.seconds);
  const [own = [], other = []] = await alternate([ours, peer], options, (contender, seconds) =>
    measureAtRate(contender, rate, { ...options, seconds }),
  );
  return (["p50", "p99"] as const).map((key) =>
    toCase({
      name: `latency: ${key} at ${rate}/s`,
      unit: "ms",
      better: "less",
      ours: own.map((sample) => sample[key]),
      peer: other.map((sample) => sample[key]),
      peerName: peer.name,
      bar: key === "p99" ? 1 / 1.3 : null,
    }),
  );
}

/** Measures once what many idle connections cost a fresh proxy and its other clients. */
export async function measureIdle(ours: Contender, options: PaceOptions): Promise<readonly Case[]> {
  await countResponses(ours, small, options);
  const alone = await measureAtRate(ours, 2_000, options);
  const beforeMib = residentMib(ours.pid);
  const sockets: Socket[] = [];
  try {
    const openSome = async () => {
      while (sockets.length < idleConnections) {
        const socket = connect(ours.port, "127.0.0.1");
        sockets.push(socket);
        socket.write(request);
        await once(socket, "data", { signal: options.signal });
      }
    };
    await Promise.all(Array.from({ length: 32 }, openSome));
    const beside = await measureAtRate(ours, 2_000, options);
    const kib = ((residentMib(ours.pid) - beforeMib) * 1_024) / idleConnections;
    if (sockets.some(({ destroyed }) => destroyed)) {
      throw new UnableToRun(
        `Cannot keep ${idleConnections} connections open. Raise ulimit -Hn to 20000.`,
      );
    }
    return [
      toCase({
        name: "idle: a connection",
        unit: "KiB",
        better: "less",
        ours: [kib],
        peer: [idleKibMax],
        peerName: "limit",
        bar: 1,
      }),
      toCase({
        name: "idle: p99 of others",
        unit: "ms",
        better: "less",
        ours: [beside.p99],
        peer: [alone.p99],
        peerName: "alone",
        bar: null,
      }),
    ];
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}
