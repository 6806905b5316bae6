// Sends requests to the soak's project, and reports when, where and how each failed one failed.

import type { Sample } from "../../../test/e2e/test-hosts.ts";
import type { ClusterTestbed } from "../cluster-testbed.ts";
import { type Case, describeLoad, toCase } from "../report.ts";
import { OperationLog } from "./operations.ts";
import { shopHost } from "./workload.ts";

const intervalMs = 50;

export type RequestCounts = { readonly sent: number; readonly succeeded: number };

/** Sends requests to the hosts in turn while `work` runs. Logs the failures even if it throws. */
export async function sendRequestsDuring(
  { hosts, log }: ClusterTestbed,
  hostNumbers: readonly number[],
  work: (operations: OperationLog) => Promise<void>,
): Promise<RequestCounts> {
  const targets = hostNumbers.map((host) => ({
    host: hosts.address(host),
    port: 80,
    hostHeader: shopHost,
  }));
  const clients = hosts.startLoad({ targets, intervalMs });
  await clients.started;
  const firstResultMs = Date.now();
  const operations = new OperationLog();
  let samples: readonly Sample[];
  try {
    await work(operations);
  } finally {
    samples = await clients.stop();
    for (const line of describeFailures(samples, firstResultMs, operations)) log(line);
  }
  const succeeded = samples.filter(hasSucceeded).length;
  const slowestMs = samples.reduce((slowest, { tookMs }) => Math.max(slowest, tookMs), 0);
  const failures = `${samples.length - succeeded} of ${samples.length} requests failed`;
  log(`${failures}, and the slowest took ${slowestMs} ms (${describeLoad()})`);
  return { sent: samples.length, succeeded };
}

/** Returns a line for each failed request. `firstResultMs` is when the first request ended. */
export function describeFailures(
  samples: readonly Sample[],
  firstResultMs: number,
  operations: OperationLog,
): readonly string[] {
  // Samples count from the start of the client's process, which only its first result reveals.
  const firstEndMs = samples.reduce(
    (first, { atMs, tookMs }) => Math.min(first, atMs + tookMs),
    Number.POSITIVE_INFINITY,
  );
  const clientStartMs = firstResultMs - firstEndMs;
  const failed = samples.filter((sample) => !hasSucceeded(sample));
  return failed.map(({ atMs, tookMs, target, status, body = "", error }) => {
    const sentMs = clientStartMs + atMs;
    const time = new Date(sentMs).toISOString();
    const names = operations.namesBetween(sentMs, sentMs + tookMs);
    const during = names.length === 0 ? "between commands" : `during ${names.join(" and ")}`;
    // The proxy gives its reason in the body.
    const outcome = error ?? `status ${status}, "${body.replaceAll("\n", ": ")}"`;
    return `${time} request to ${target} failed after ${tookMs} ms ${during}: ${outcome}`;
  });
}

/** A rolling update has no downtime, and the soak injects no fault, so every request must succeed. */
export function compareWithAllRequests(rounds: readonly RequestCounts[]): Case {
  // One total, because a case takes the median of its rounds, which would hide a bad one.
  const total = (key: keyof RequestCounts) => rounds.reduce((sum, round) => sum + round[key], 0);
  return toCase({
    name: "successful requests",
    unit: "",
    better: "more",
    ours: [total("succeeded")],
    peer: [total("sent")],
    peerName: "sent",
    bar: 1,
  });
}

function hasSucceeded({ status }: Sample): boolean {
  return status === 200;
}
