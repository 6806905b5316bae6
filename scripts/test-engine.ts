import { spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { hasEngine } from "./demo/image.ts";
import { isInstalled } from "./test-tools.ts";

const startTimeoutMs = 60_000;

/**
 * Starts `dockerd` if no engine responds and this user can start one. Disposal stops it; an engine
 * that was already running is left alone.
 */
export async function ensureEngine(
  logFile: string,
  signal: AbortSignal,
): Promise<AsyncDisposable | undefined> {
  if (hasEngine() || process.getuid?.() !== 0 || !isInstalled("dockerd")) return undefined;
  console.log("starting dockerd for this run …");
  const log = openSync(logFile, "w");
  const engine = spawn("dockerd", [], { stdio: ["ignore", log, log], detached: true });
  closeSync(log);
  const exited = new Promise((resolve) => engine.once("exit", resolve));
  await using running = new AsyncDisposableStack();
  running.defer(async () => {
    engine.kill("SIGTERM");
    await exited;
  });
  const deadline = performance.now() + startTimeoutMs;
  while (!signal.aborted && !hasEngine()) {
    if (engine.exitCode !== null || performance.now() > deadline) {
      throw new Error(`dockerd did not start:\n${readFileSync(logFile, "utf8").slice(-2_000)}`);
    }
    await sleep(200);
  }
  return running.move();
}
