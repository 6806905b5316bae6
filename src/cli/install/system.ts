import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import type { StatusView } from "../../api/contract/index.ts";
import { codeOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { CliError } from "../session/cli-error.ts";
import { places } from "./places.ts";

/** systemd itself waits 90 s for a unit to stop. */
const programTimeoutMs = 120_000;
const answerTimeoutMs = 10_000;

/** Runs a program of the system, and resolves with what it printed. */
export function run(program: string, ...args: readonly string[]): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const env = { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
  execFile(program, args, { env, timeout: programTimeoutMs }, (error, stdout, stderr) => {
    if (error === null) return resolve(stdout.trim());
    const reason = stderr.trim() || error.message;
    reject(new CliError("failed", `"${[program, ...args].join(" ")}" failed: ${reason}`));
  });
  return promise;
}

export function succeeds(program: string, ...args: readonly string[]): Promise<boolean> {
  return run(program, ...args).then(
    () => true,
    () => false,
  );
}

export function unitProperty(name: string): Promise<string> {
  return run("systemctl", "show", "--value", `--property=${name}`, "skein");
}

/** The file of the unit, also where a package or a person has put it elsewhere than we would. */
export async function findUnit(): Promise<string | undefined> {
  if (existsSync(places.unit)) return places.unit;
  const path = await unitProperty("FragmentPath");
  return existsSync(path) ? path : undefined;
}

/** Undefined for a file that is not there. */
export function textOf(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** Undefined while no daemon answers there. */
export async function statusAt(
  socket: string,
  wanted: AbortSignal,
): Promise<StatusView | undefined> {
  const signal = timeoutSignal(answerTimeoutMs, wanted);
  return await createApiClient(socketTransport(socket))
    .call("status", { signal })
    .catch(() => void wanted.throwIfAborted());
}

export function requireRootAndSystemd(): void {
  // As sd_booted(3) tells it.
  if (!existsSync("/run/systemd/system")) {
    throw new CliError(
      "usage",
      "This machine was not started by systemd, so Skein cannot be its service. Have what supervises programs here run: skein daemon",
    );
  }
  if (process.getuid?.() !== 0) {
    throw new CliError("usage", "Only root may change this machine's services. Run it with sudo.");
  }
}

/** It holds the data and the ports, and is not systemd's to stop. */
export async function refuseLooseDaemon(socket: string, signal: AbortSignal): Promise<void> {
  if ((await unitProperty("MainPID")) !== "0") return;
  if ((await statusAt(socket, signal)) === undefined) return;
  throw new CliError(
    "conflict",
    `A daemon answers at ${socket} that the unit skein.service has not started. Stop it first; its containers run on.`,
  );
}
