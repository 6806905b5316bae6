import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { killGroup } from "../../src/lib/io/kill-group.ts";
import { readCpuWaitMs } from "../test-clock.ts";

export type Outcome = "passed" | "failed" | "hung";

/** Runs test files in one process, up to the first failure. */
export async function runUntilFailure(
  files: readonly string[],
  {
    env,
    timeoutMs,
  }: { readonly env: Readonly<Record<string, string>>; readonly timeoutMs: number },
): Promise<Outcome> {
  const flags = ["--max-old-space-size=1024", "--import=./scripts/mutants/plant.ts"];
  const child = spawn(process.execPath, [...flags, "scripts/test-together.ts", ...files], {
    stdio: ["ignore", "pipe", "ignore"],
    env: { ...process.env, ...env, TAP_TIMEOUT: "0", TAP_DIAG: "0" },
    // In its own process group, because aborted tests do not stop their children.
    detached: true,
  });
  const killTests = () => killGroup(child.pid);
  process.once("exit", killTests);
  const { promise, resolve } = Promise.withResolvers<Outcome>();
  const startMs = performance.now();
  // A timeout counts as a kill, so a busy host must not cause one.
  const timer = setInterval(() => {
    if (performance.now() - startMs - readCpuWaitMs(child.pid) > timeoutMs) resolve("hung");
  }, 500);
  createInterface({ input: child.stdout }).on("line", (line) => {
    if (/^\s*not ok /.test(line)) resolve("failed");
  });
  const ended = once(child, "exit").then(([code]): Outcome => (code === 0 ? "passed" : "failed"));
  try {
    return await Promise.race([promise, ended]);
  } finally {
    clearInterval(timer);
    process.off("exit", killTests);
    killTests();
  }
}
