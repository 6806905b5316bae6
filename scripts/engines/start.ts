// Starts the engines of a test run.

import { spawn, spawnSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempDisposableSync,
  openSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { hasEngine } from "../demo/image.ts";
import { root } from "../run.ts";
import { isInstalled } from "../test-tools.ts";
import { dockerSettings, engineCommand, type TestEngine } from "./engines.ts";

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
  await startEngine("dockerd", [], { ...options, isReady: hasEngine });
}

/**
 * `eth0` leads nowhere, but gives daemons an address to advertise. The shell stays as the process to
 * enter, because the main thread of an engine may move into a container's network namespace.
 */
const setUpNamespaces = `
mount -t tmpfs tmpfs /run
touch /run/skein-test-engine
ip link set lo up
ip link add eth0 up type veth peer name uplink
ip link set uplink up
ip address add 10.97.0.1/24 dev eth0
env --default-signal "$@" &
trap 'kill $!' TERM
wait || wait`;

/**
 * Starts an unpacked engine in its own mount and network namespaces, where it cannot disturb the
 * host's. Returns the command prefix that runs a program there.
 */
export async function startUnpackedEngine(
  engine: TestEngine,
  options: StartOptions,
): Promise<readonly string[]> {
  // Tests mount /tmp, and Docker restricts mounts that contain its data.
  const { path } = options.cleanup.use(mkdtempDisposableSync("/var/tmp/skein-engine-"));
  mkdirSync(join(path, "etc"));
  writeFileSync(join(path, "etc", "daemon.json"), JSON.stringify(dockerSettings(engine, path)));
  const variables = [
    "--unset=DOCKER_HOST",
    "DOCKER_CONTEXT=default",
    `SKEIN_TEST_ENGINE=${engine}`,
  ];
  const enter = (pid: number) => [
    `--target=${pid}`,
    "--mount",
    "--net",
    `--wdns=${root}`,
    "env",
    ...variables,
  ];
  // Until /run is private, the host's engine would respond.
  const shell = (pid: number, line: string) =>
    spawnSync("nsenter", [...enter(pid), "sh", "-c", `[ -e /run/skein-test-engine ] && ${line}`]);
  const version = (pid: number) => shell(pid, "docker version --format '{{.Server.Version}}'");
  const isolate = ["--pdeathsig=TERM", "unshare", "--mount", "--net", "sh", "-ec", setUpNamespaces];
  const pid = await startEngine("setpriv", [...isolate, "sh", ...engineCommand(engine, path)], {
    ...options,
    isReady: (pid) => version(pid).status === 0,
  });
  // Podman's containers would outlive its service.
  options.cleanup.defer(() => void shell(pid, "docker ps -aq | xargs -r docker rm -f"));
  console.log(`started ${engine} ${String(version(pid).stdout).trim()} for this run`);
  return ["nsenter", ...enter(pid)];
}

async function startEngine(
  command: string,
  args: readonly string[],
  { logFile, cleanup, signal, isReady }: StartOptions & { isReady(pid: number): boolean },
): Promise<number> {
  const log = openSync(logFile, "w");
  const engine = spawn(command, args, { stdio: ["ignore", log, log], detached: true });
  closeSync(log);
  const { pid } = engine;
  if (pid === undefined) throw new Error(`Cannot run ${command}.`);
  const exited = new Promise((resolve) => engine.once("exit", resolve));
  cleanup.defer(async () => {
    engine.kill("SIGTERM");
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
