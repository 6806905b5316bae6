// Starts the engines of a test run.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { hasEngine } from "../demo/image.ts";
import { createOwnedDirectory } from "../leftovers/owner.ts";
import { findChildPid } from "../leftovers/processes.ts";
import { engineDataParent, removeLeftovers } from "../leftovers/remove.ts";
import { root } from "../run.ts";
import { isInstalled } from "../test-tools.ts";
import {
  dockerSettings,
  engineCommand,
  hostNetworkFile,
  isPodmanEngine,
  type SandboxEngine,
  unpackedEngineOf,
} from "./engines.ts";

const startTimeoutMs = 60_000;

type StartOptions = {
  readonly logFile: string;
  /** Stops the engine when disposed. */
  readonly cleanup: AsyncDisposableStack;
  readonly signal: AbortSignal;
};

/** Starts the host's `dockerd`, if no engine responds and this user can start one. */
export async function ensureHostEngine(options: StartOptions): Promise<void> {
  if (hasEngine() || process.getuid?.() !== 0 || !isInstalled("dockerd")) return;
  console.log("starting dockerd for this run …");
  await startEngine("dockerd", [], {
    ...options,
    isReady: hasEngine,
    stop: (engine) => engine.kill("SIGTERM"),
  });
}

/** Removes the containers and networks that tests have left in the host's own engine. */
export function removeFromHostEngine(prefix: string): void {
  const list = (...args: readonly string[]) => {
    const filter = ["--quiet", `--filter=name=${prefix}`];
    const { stdout } = spawnSync("docker", [...args, ...filter], { encoding: "utf8" });
    return (stdout ?? "").split("\n").filter((id) => id !== "");
  };
  const containers = list("ps", "--all");
  if (containers.length > 0) spawnSync("docker", ["rm", "--force", "--volumes", ...containers]);
  const networks = list("network", "ls");
  if (networks.length > 0) spawnSync("docker", ["network", "rm", ...networks]);
}

/**
 * Starts an engine in a sandbox: its own PID, mount and network namespaces. The jobs that use the
 * engine run there too. When the sandbox's first process ends, the kernel ends all others, and with
 * them go their mounts, network namespaces and firewall rules. That holds even if the runner is
 * killed. Returns the command prefix that runs a program in the sandbox.
 */
export async function startSandbox(
  engine: SandboxEngine,
  options: StartOptions,
): Promise<readonly string[]> {
  const directory = createOwnedDirectory(engineDataParent);
  const unpacked = unpackedEngineOf(engine);
  const settings = {
    ...dockerSettings(unpacked, directory),
    "cgroup-parent": `/${basename(directory)}`,
  };
  mkdirSync(join(directory, "etc"));
  writeFileSync(join(directory, "etc", "daemon.json"), JSON.stringify(settings));

  const enter = (unsharePid: number) => [
    ...[`--target=${findChildPid(unsharePid)}`, "--pid", "--mount", "--net", `--wdns=${root}`],
    ...["env", "--unset=DOCKER_HOST", "DOCKER_CONTEXT=default", `SKEIN_TEST_ENGINE=${engine}`],
  ];
  // Until /run is private, the host's engine would respond.
  const shell = (unsharePid: number, line: string) =>
    spawnSync(
      "nsenter",
      [...enter(unsharePid), "sh", "-c", `[ -e ${hostNetworkFile} ] && ${line}`],
      {
        timeout: startTimeoutMs,
      },
    );
  const version = (unsharePid: number) =>
    shell(unsharePid, "docker version --format '{{.Server.Version}}'");

  const isolate = ["--pdeathsig=KILL", "unshare", "--pid", "--mount", "--fork", "--kill-child"];
  const init = [join(import.meta.dirname, "sandbox-init.sh"), hostNetworkFile];
  const command = [...isolate, ...init, ...engineCommand(unpacked, directory)];
  const pid = await startEngine("setpriv", command, {
    ...options,
    isReady: (pid) => version(pid).status === 0,
    stop: () => removeLeftovers(basename(directory)),
  });
  // Podman has no setting for its control groups, so they would not be found by name afterwards.
  if (isPodmanEngine(engine)) {
    options.cleanup.defer(() => void shell(pid, "docker ps -aq | xargs -r docker rm -f"));
  }
  options.signal.throwIfAborted();
  console.log(`started ${engine} ${String(version(pid).stdout).trim()} for this run`);
  return ["nsenter", ...enter(pid)];
}

async function startEngine(
  command: string,
  args: readonly string[],
  options: StartOptions & { isReady(pid: number): boolean; stop(engine: ChildProcess): unknown },
): Promise<number> {
  const { logFile, cleanup, signal, isReady, stop } = options;
  const log = openSync(logFile, "w");
  const engine = spawn(command, args, { stdio: ["ignore", log, log], detached: true });
  closeSync(log);
  const { pid } = engine;
  if (pid === undefined) throw new Error(`Cannot run ${command}.`);
  const exited = new Promise((resolve) => engine.once("exit", resolve));
  cleanup.defer(async () => {
    await stop(engine);
    await exited;
  });
  const deadline = performance.now() + startTimeoutMs;
  while (!signal.aborted && !isReady(pid)) {
    if (engine.exitCode !== null || performance.now() > deadline) {
      throw new Error(`The engine did not start:\n${readFileSync(logFile, "utf8").slice(-2_000)}`);
    }
    await sleep(200);
  }
  return pid;
}
