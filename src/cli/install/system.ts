// Runs system programs and queries systemd for the installer.

import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import type { StatusView } from "../../api/contract/index.ts";
import { hasReason } from "../../api/contract/problem.ts";
import { codeOf } from "../../lib/index.ts";
import { toolEnvironment } from "../../lib/io/run-tool.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { CliError } from "../session/cli-error.ts";
import { requireLinux } from "../session/require-linux.ts";
import { installPaths } from "./paths.ts";

/** systemd itself waits 90 s for a unit to stop. */
const programTimeoutMs = 120_000;
const statusTimeoutMs = 10_000;

/** Runs a program and resolves with its stdout. */
export function execProgram(program: string, ...args: readonly string[]): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const env = toolEnvironment();
  execFile(program, args, { env, timeout: programTimeoutMs }, (error, stdout, stderr) => {
    if (error === null) return resolve(stdout.trim());
    const reason = stderr.trim() || error.message;
    reject(
      new CliError(
        "failed",
        `"${[program, ...args].join(" ")}" failed: ${reason}\nFix the cause, then try again.`,
      ),
    );
  });
  return promise;
}

export function succeeds(program: string, ...args: readonly string[]): Promise<boolean> {
  return execProgram(program, ...args).then(
    () => true,
    () => false,
  );
}

export function readUnitProperty(name: string): Promise<string> {
  return execProgram("systemctl", "show", "--value", `--property=${name}`, "skein");
}

/** Finds the unit file, even if a package or an administrator put it elsewhere. */
export async function findUnit(): Promise<string | undefined> {
  if (existsSync(installPaths.unit)) return installPaths.unit;
  const path = await readUnitProperty("FragmentPath");
  return existsSync(path) ? path : undefined;
}

export function readTextIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** Resolves with undefined if no daemon responds on the socket. */
export async function fetchLocalStatus(
  socket: string,
  outerSignal: AbortSignal,
): Promise<StatusView | undefined> {
  const signal = timeoutSignal(statusTimeoutMs, outerSignal);
  return await createApiClient(socketTransport(socket))
    .call("status", { signal })
    .catch(() => void outerSignal.throwIfAborted());
}

/** The daemon's explanation, if it waits for the other nodes of a stopped upgrade. */
export async function fetchPendingUpgrade(
  socket: string,
  outerSignal: AbortSignal,
): Promise<string | undefined> {
  const signal = timeoutSignal(statusTimeoutMs, outerSignal);
  try {
    await createApiClient(socketTransport(socket)).call("whoami", { signal });
  } catch (error) {
    outerSignal.throwIfAborted();
    if (hasReason(error, "upgrade_pending")) return error.message;
  }
  return undefined;
}

/** The same check as sd_booted(3). */
export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system");
}

export function requireRootAndSystemd(): void {
  requireLinux();
  if (!hasSystemd()) {
    throw new CliError(
      "usage",
      "This host does not run systemd, so Skein cannot be installed as a service. Have your process supervisor run: skein daemon",
    );
  }
  if (process.getuid?.() !== 0) {
    throw new CliError("usage", "Only root may change this host's services. Run it with sudo.");
  }
}

/** Rejects a daemon that systemd cannot stop, since it holds the data directory and the ports. */
export async function rejectUnmanagedDaemon(socket: string, signal: AbortSignal): Promise<void> {
  if ((await readUnitProperty("MainPID")) !== "0") return;
  if ((await fetchLocalStatus(socket, signal)) === undefined) return;
  throw new CliError(
    "conflict",
    `A daemon that was not started by skein.service is running at ${socket}. Stop it first; its containers keep running.`,
  );
}
