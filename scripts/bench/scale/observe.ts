// Observes the event loops of the leader and its proxy.

import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { readCpuMs, sum } from "./measurement.ts";

/** A change has ended when leader and proxy use under a tenth of a core for this long. */
const quietMs = 400;
const quietTimeoutMs = 120_000;

export async function untilQuiet(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < quietTimeoutMs; waitedMs += quietMs) {
    const beforeMs = sum(pids.map(readCpuMs));
    await sleep(quietMs);
    const isRunnable = pids.some((pid) => readFileSync(`/proc/${pid}/stat`).includes(") R "));
    if (!isRunnable && sum(pids.map(readCpuMs)) - beforeMs < quietMs / 10) return;
  }
  throw new Error(`The leader or its proxy is still busy after ${quietTimeoutMs / 1_000} s.`);
}

/** Starts `stall-probe.ts` in a process. The result stops it and returns the longest stall. */
export async function startProbe(pid: number, name: string): Promise<() => Promise<number>> {
  const profiles = process.env["BENCH_PROFILES"];
  if (profiles) mkdirSync(profiles, { recursive: true });
  const socket = connect(`/run/stall-probe.${pid}`);
  socket.write(profiles ? resolve(profiles, `${name}.cpuprofile`) : "\n");
  await once(socket, "data");
  return async () => Number(await text(socket.end()));
}
