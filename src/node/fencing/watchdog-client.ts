// The daemon's client for the fence watchdog process.

import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { type Abortable, withTimeout } from "../../lib/index.ts";
import { requestOverSocket } from "../../lib/io/socket-request.ts";
import { spawnDetached } from "../../lib/io/spawn-detached.ts";
import { systemClock, timeoutSignal } from "../../lib/io/system.ts";
import type { NodeContext } from "../context.ts";
import type { Deadlines, WatchdogClient } from "./watchdog.ts";
import {
  decodeDeadlines,
  encodeDeadlines,
  deadlinesPath as path,
  type WatchdogSettings,
} from "./watchdog-protocol.ts";

const requestTimeoutMs = 3_000;
const spawnTimeoutMs = 30_000;

type Context = Pick<
  NodeContext,
  "self" | "paths" | "mainPath" | "runtimeKind" | "clock" | "signal"
>;

/** Attaches to a running watchdog. `hold` starts a new one whenever none responds. */
export async function connectWatchdog(context: Context): Promise<WatchdogClient> {
  const { paths, clock } = context;
  const send = (request: { method: "GET" | "PUT"; body?: string }, signal: AbortSignal) =>
    withTimeout(clock, { timeoutMs: requestTimeoutMs, signal }, (deadlineSignal) =>
      requestOverSocket(paths.watchdogSocket, { ...request, path, signal: deadlineSignal }),
    );
  const found = existsSync(paths.watchdogSocket)
    ? await send({ method: "GET" }, context.signal).catch(() => undefined)
    : undefined;
  return {
    found: found === undefined ? new Map() : decodeDeadlines(found, clock),
    hold: async (deadlines, { signal }) => {
      try {
        await send({ method: "PUT", body: encodeDeadlines(deadlines, clock) }, signal);
      } catch {
        signal.throwIfAborted();
        if (deadlines.size > 0) await spawnWatchdog(context, deadlines, signal);
      }
      if (deadlines.size === 0) rmSync(paths.watchdogSocket, { force: true });
    },
  };
}

/** Ends a running watchdog, once the containers that it guards are gone. */
export async function stopWatchdog(paths: Context["paths"], { signal }: Abortable): Promise<void> {
  const body = encodeDeadlines(new Map(), systemClock);
  const bounded = timeoutSignal(requestTimeoutMs, signal);
  const request = { method: "PUT", path, body, signal: bounded } as const;
  await requestOverSocket(paths.watchdogSocket, request).catch(() => undefined);
  rmSync(paths.watchdogSocket, { force: true });
}

async function spawnWatchdog(
  { self, paths, mainPath, runtimeKind, clock }: Context,
  deadlines: Deadlines,
  signal: AbortSignal,
): Promise<void> {
  const settings: WatchdogSettings = {
    socketPath: paths.watchdogSocket,
    nodeId: self,
    runtimeKind,
    runtimeDirectory: paths.containers,
    deadlines: encodeDeadlines(deadlines, clock),
  };
  const node = [process.execPath, "--disable-sigusr1", "--max-semi-space-size=1"];
  const child = await spawnDetached(
    [...node, mainPath, "fence-watchdog", JSON.stringify(settings)],
    paths.watchdogLog,
  );
  const exited = new AbortController();
  child.once("exit", () => exited.abort());
  try {
    const limits = { timeoutMs: spawnTimeoutMs, signal: AbortSignal.any([signal, exited.signal]) };
    await withTimeout(clock, limits, (deadlineSignal) =>
      once(child, "message", { signal: deadlineSignal }),
    );
  } catch (cause) {
    // Do not kill it on shutdown, when it is needed most.
    signal.throwIfAborted();
    child.kill("SIGKILL");
    throw new Error(`The fence watchdog did not start. See ${paths.watchdogLog}`, { cause });
  } finally {
    if (child.connected) child.disconnect();
  }
}
