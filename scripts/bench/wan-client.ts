// The client of the `wan` benchmark: downloads, with small requests on another connection.

import { once } from "node:events";
import { Agent, get, type IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "./report.ts";

export type WanJob = {
  readonly origin: string;
  readonly hostHeader: string;
  /** Each stream downloads `bytes` repeatedly, on a new connection each time. */
  readonly streams: number;
  readonly bytes: number;
  readonly seconds: number;
};

export type WanSample = { readonly megabytesPerSecond: number; readonly smallMs: number };

/** Excludes most of TCP's slow start. */
const warmUpMs = 3_000;
const job: WanJob = JSON.parse(process.argv[2] ?? "");
const smallTimesMs: number[] = [];
let received = 0;

async function download(bytes: number, agent: Agent | false): Promise<void> {
  const request = get(`${job.origin}/${bytes}`, { agent, headers: { host: job.hostHeader } });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  if (response.statusCode !== 200)
    throw new Error(`${job.origin} returned ${response.statusCode}.`);
  for await (const chunk of response) received += chunk.length;
}

async function repeatDownloads(): Promise<never> {
  for (;;) await download(job.bytes, false);
}

async function repeatSmallRequests(): Promise<never> {
  const agent = new Agent({ keepAlive: true });
  for (;;) {
    const fromMs = performance.now();
    await download(0, agent);
    smallTimesMs.push(performance.now() - fromMs);
    await sleep(20);
  }
}

// A failed request ends the process with an error.
void repeatSmallRequests();
for (let i = 0; i < job.streams; i += 1) void repeatDownloads();
await sleep(warmUpMs);
received = 0;
smallTimesMs.length = 0;
const durationMs = job.seconds * 1_000;
await sleep(durationMs);
const sample: WanSample = {
  megabytesPerSecond: received / job.seconds / 1e6,
  smallMs: smallTimesMs.length === 0 ? durationMs : median(smallTimesMs),
};
console.log(JSON.stringify(sample));
process.exit(0);
