// Restarts a running daemon from another process.

import { execFileSync, spawn } from "node:child_process";
import { openSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { findRunningPid, readProcessIdentity } from "../../../lib/io/process-identity.ts";
import { UpgradeError } from "../index.ts";

const pollMs = 25;
const stopTimeoutMs = 10_000;
/** How long a supervisor other than systemd gets to restart the daemon. */
const supervisorMs = 1_500;

/** Reads a daemon's arguments, environment and working directory from /proc. */
export function readDaemonInvocation(pid: number) {
  const readFields = (file: string) =>
    readFileSync(`/proc/${pid}/${file}`, "utf8").split("\0").slice(0, -1);
  const argv = readFields("cmdline");
  if (!argv.includes("daemon"))
    throw new UpgradeError("conflict", `Process ${pid} is no longer the daemon. Try again.`);
  const env: NodeJS.ProcessEnv = Object.fromEntries(
    readFields("environ").map((pair) => pair.split(/=(.*)/s)),
  );
  return { args: argv.slice(argv.indexOf("daemon")), env, cwd: readlinkSync(`/proc/${pid}/cwd`) };
}

/**
 * Restarts through systemd, or else repeats the daemon's command line unless a supervisor does so
 * first.
 */
export async function restartDaemon(
  pid: number,
  options: {
    readonly program: string;
    readonly logPath: string;
    readonly isLaunched: () => boolean;
  },
): Promise<void> {
  const { args, env, cwd } = readDaemonInvocation(pid);
  const group = readFileSync(`/proc/${pid}/cgroup`, "utf8");
  const unit = /:\/(?:.*\/)?system\.slice\/(?:.*\/)?([^/\n]+\.service)$/m.exec(group)?.[1];
  if (unit !== undefined && env["SYSTEMD_EXEC_PID"] === String(pid)) {
    execFileSync("systemctl", ["restart", unit]);
    return;
  }
  const outputs = [1, 2].map((fd) => {
    // A terminal or pipe may close when the process exits.
    const isFile = statSync(`/proc/${pid}/fd/${fd}`).isFile();
    return isFile ? openSync(`/proc/${pid}/fd/${fd}`, "a") : openSync(options.logPath, "a", 0o600);
  });
  const identity = readProcessIdentity(pid);
  process.kill(pid, "SIGTERM");
  if (!(await pollUntil(() => findRunningPid(identity) === undefined, stopTimeoutMs)))
    process.kill(pid, "SIGKILL");
  if (await pollUntil(options.isLaunched, supervisorMs)) return;
  spawn(options.program, args, { env, cwd, detached: true, stdio: ["ignore", ...outputs] }).unref();
}

async function pollUntil(test: () => boolean, timeoutMs: number): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!test() && performance.now() < deadlineMs) await sleep(pollMs);
  return test();
}
