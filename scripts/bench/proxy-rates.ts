// Measures the requests per CPU second of each proxy.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { promisify } from "node:util";
import { UnableToRun } from "./errors.ts";
import { cpuSeconds, onCore } from "./processes.ts";
import type { ProxyLoad } from "./proxy-loads.ts";
import { type Contender, host, loadCore } from "./proxy-testbed.ts";
import { type BenchOptions, type Case, toCase, warmUpSeconds } from "./report.ts";
import { measureLoad } from "./wrk.ts";

const handshakesPerSecond = 2_000;
const streamsPerConnection = 8;

export async function compareRates(
  load: ProxyLoad,
  ours: Contender,
  peers: readonly (readonly [Contender, number | null])[],
  options: BenchOptions,
): Promise<readonly Case[]> {
  const contenders = [ours, ...peers.map(([peer]) => peer)];
  for (const contender of contenders) await checkResponse(contender, load, options.signal);
  const [own = [], ...others] = await alternate(contenders, options, async (contender, seconds) => {
    const before = cpuSeconds(contender.pid);
    const requests = await countResponses(contender, load, { ...options, seconds });
    return requests / (cpuSeconds(contender.pid) - before);
  });
  return peers.map(([{ name: peerName }, bar], index) =>
    toCase({
      name: load.name,
      unit: "requests/CPU-s",
      better: "more",
      ours: own,
      peer: others[index] ?? [],
      peerName,
      bar,
    }),
  );
}

/** After a warm-up, measures each contender once per round, reversing the order every round. */
export async function alternate<Sample>(
  contenders: readonly Contender[],
  { rounds, seconds }: BenchOptions,
  measure: (contender: Contender, seconds: number) => Promise<Sample>,
): Promise<readonly (readonly Sample[])[]> {
  for (const contender of contenders) await measure(contender, warmUpSeconds);
  const samples = new Map(contenders.map((contender) => [contender, [] as Sample[]]));
  const turns = [...samples];
  for (let round = 0; round < rounds; round += 1) {
    for (const [contender, list] of turns.reverse()) list.push(await measure(contender, seconds));
  }
  return [...samples.values()];
}

export async function countResponses(
  { name, port, securePort }: Contender,
  { protocol, bodyBytes, connections, headers }: ProxyLoad,
  { seconds, signal }: BenchOptions,
): Promise<number> {
  if (protocol === "http") {
    const url = `http://127.0.0.1:${port}/${bodyBytes}`;
    const request = { url, connections, headers: [`Host: ${host}`, ...headers] };
    return (await measureLoad({ ...request, wrk: "wrk", seconds, core: loadCore, signal }))
      .requests;
  }
  const command = [
    "h2load",
    protocol === "h2" ? `--max-concurrent-streams=${streamsPerConnection}` : "--h1",
    `--clients=${connections}`,
    // A timed h2load run never ends if it has to reconnect.
    headers.includes("Connection: close")
      ? `--requests=${seconds * handshakesPerSecond}`
      : `--duration=${seconds}`,
    `--connect-to=127.0.0.1:${securePort}`,
    // Give all proxies the same cryptographic work.
    "--tls13-ciphers=TLS_AES_128_GCM_SHA256",
    "--groups=X25519",
    ...headers.map((header) => `--header=${header}`),
    `https://${host}/${bodyBytes}`,
  ];
  const printed = await runLoad(command, signal);
  const responses = Number(/(\d+) succeeded, 0 failed.*\n.* 0 3xx/.exec(printed)?.[1]);
  if (responses > 0 && printed.includes("protocol: h2") === (protocol === "h2")) return responses;
  throw new UnableToRun(`${name}: h2load printed\n${printed}`);
}

export async function runLoad(command: readonly string[], signal: AbortSignal): Promise<string> {
  const [program = "", ...args] = onCore(loadCore, command);
  return (await promisify(execFile)(program, args, { signal })).stdout;
}

/** Verifies a response, since a broken proxy can be very fast. */
async function checkResponse(
  { name, port }: Contender,
  { bodyBytes }: ProxyLoad,
  signal: AbortSignal,
): Promise<void> {
  const path = `/${bodyBytes}`;
  // fetch() cannot set the Host header.
  const request = get({ host: "127.0.0.1", port, path, headers: { host }, agent: false, signal });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  let received = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) received += chunk.byteLength;
  if (response.statusCode === 200 && received === bodyBytes) return;
  throw new UnableToRun(
    `${name} returned status ${response.statusCode} and ${received} bytes for ${path}.`,
  );
}
