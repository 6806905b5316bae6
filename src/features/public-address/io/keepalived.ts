// Runs Skein's own instance of keepalived. It outlives the daemon, and shares no file with an
// instance that the operator runs.

import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { join, resolve } from "node:path";
import { z } from "zod";
import { type Abortable, codeOf, shellQuote } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { toolEnvironment } from "../../../lib/io/run-tool.ts";
import { spawnDetached } from "../../../lib/io/spawn-detached.ts";
import { systemClock } from "../../../lib/io/system.ts";
import type { Paths } from "../../../node/paths.ts";
import {
  type KeepalivedSettings,
  renderCheck,
  renderConfig,
  toHostPrefix,
} from "../keepalived-config.ts";

const startTimeoutMs = 10_000;
/** keepalived releases the address at once, and exits a second later. */
const stopTimeoutMs = 3_000;
const dumpTimeoutMs = 500;
const pollMs = 50;

const appliedSchema = z.object({
  address: z.string(),
  source: z.string(),
  peers: z.array(z.string()),
  config: z.string(),
});

/** Keeps all state in files, so that the next daemon, or `uninstall`, finds the process. */
export class Keepalived {
  readonly #directory: string;
  readonly #logPath: string;
  readonly #files: Readonly<
    Record<"config" | "check" | "applied" | "pid" | "vrrpPid" | "dump", string>
  >;

  constructor(paths: Pick<Paths, "keepalived" | "keepalivedLog">) {
    this.#directory = resolve(paths.keepalived);
    this.#logPath = paths.keepalivedLog;
    this.#files = {
      config: join(this.#directory, "keepalived.conf"),
      check: join(this.#directory, "check.sh"),
      applied: join(this.#directory, "applied.json"),
      pid: join(this.#directory, "keepalived.pid"),
      vrrpPid: join(this.#directory, "vrrp.pid"),
      dump: join(this.#directory, "keepalived.data"),
    };
  }

  /** What it was last given. Defined for as long as it may have left the address on this host. */
  get applied(): z.infer<typeof appliedSchema> | undefined {
    const text = readIfExists(this.#files.applied);
    return text === undefined ? undefined : appliedSchema.parse(JSON.parse(text));
  }

  get isRunning(): boolean {
    return [this.#files.pid, this.#files.vrrpPid].every((file) => this.#findProcess(file));
  }

  async start(settings: KeepalivedSettings, options: Abortable): Promise<void> {
    const { config, check, pid, vrrpPid } = this.#files;
    await this.stop(options);
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    writeFileAtomicSync(check, renderCheck(settings));
    writeFileAtomicSync(config, this.#renderConfig(settings));
    this.#recordApplied(settings);
    const modes = ["--vrrp", "--dont-fork", "--dont-respawn", "--log-console", "--no-syslog"];
    const run = ["keepalived", ...modes, "--use-file", config, "--pid", pid, "--vrrp_pid", vrrpPid];
    const release = [
      "ip",
      "address",
      "del",
      toHostPrefix(settings.address),
      "dev",
      settings.device,
    ];
    // The shell removes the address of a killed keepalived, even while no daemon runs.
    const script = `"$@"; exec ${release.map(shellQuote).join(" ")} 2>/dev/null`;
    const environment = [`PATH=${toolEnvironment()["PATH"]}`, this.#dumpSetting];
    const shell = await spawnDetached(
      ["env", "-i", ...environment, "sh", "-c", script, "sh", ...run],
      this.#logPath,
    );
    if (shell.connected) shell.disconnect();
    await pollUntil(() => this.isRunning || shell.exitCode !== null, startTimeoutMs, options);
    if (!this.isRunning) throw new Error(`keepalived did not start; see ${this.#logPath}`);
  }

  /** Applies other peers or another rank. A holder keeps the address. */
  update(settings: KeepalivedSettings): void {
    const files = this.#files;
    const check = renderCheck(settings);
    if (check !== readIfExists(files.check)) writeFileAtomicSync(files.check, check);
    const config = this.#renderConfig(settings);
    if (config === this.applied?.config) return;
    writeFileAtomicSync(files.config, config);
    this.#signal(files.pid, "SIGHUP");
    this.#recordApplied(settings);
  }

  /** Returns the address of the node whose advertisements this backup hears, if it hears any. */
  async findAdvertiser(options: Abortable): Promise<string | undefined> {
    const { pid, dump } = this.#files;
    // keepalived outlives upgrades. Without the setting, it would overwrite the dump of the
    // operator's instance in /tmp.
    const environment = readIfExists(`/proc/${this.#findProcess(pid)}/environ`)?.split("\0");
    if (!environment?.includes(this.#dumpSetting)) return undefined;
    rmSync(dump, { force: true });
    this.#signal(pid, "SIGUSR1");
    // The interfaces follow the instance, so its part is complete by then.
    const hasInstance = () => readIfExists(dump)?.includes("< Interfaces >") === true;
    await pollUntil(hasInstance, dumpTimeoutMs, options);
    const advertiser = /Master router = (\S+)/.exec(readIfExists(dump) ?? "")?.[1];
    return advertiser !== undefined && isIP(advertiser) ? advertiser : undefined;
  }

  /** Hands the address to a peer, and removes whatever is left of it and of keepalived. */
  async stop(options: Abortable): Promise<void> {
    if (!existsSync(this.#directory)) return;
    const pidFiles = [this.#files.pid, this.#files.vrrpPid];
    const hasExited = () => !pidFiles.some((file) => this.#findProcess(file));
    this.#signal(this.#files.pid, "SIGTERM");
    await pollUntil(hasExited, stopTimeoutMs, options);
    for (const file of pidFiles) this.#signal(file, "SIGKILL");
    const { applied } = this;
    if (applied) await removeAddress(applied.address, options);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** keepalived writes the dump of its state to the directory for temporary files. */
  get #dumpSetting(): string {
    return `TMPDIR=${this.#directory}`;
  }

  #renderConfig(settings: KeepalivedSettings): string {
    // On most hosts, /bin is a symbolic link.
    return renderConfig(settings, { bash: realpathSync("/bin/bash"), script: this.#files.check });
  }

  #recordApplied(settings: KeepalivedSettings): void {
    const { address, source, peers } = settings;
    const config = this.#renderConfig(settings);
    writeFileAtomicSync(this.#files.applied, JSON.stringify({ address, source, peers, config }));
  }

  /** The file may be from an earlier boot, and its pid that of another program. */
  #findProcess(pidFile: string): number | undefined {
    const pid = Number(readIfExists(pidFile));
    const words = readIfExists(`/proc/${pid}/cmdline`)?.split("\0");
    return words?.includes(this.#files.config) ? pid : undefined;
  }

  #signal(pidFile: string, signal: NodeJS.Signals): void {
    const pid = this.#findProcess(pidFile);
    try {
      if (pid !== undefined) process.kill(pid, signal);
    } catch (error) {
      if (codeOf(error) !== "ESRCH") throw error;
    }
  }
}

/** Spares the same address with a shorter prefix, which keepalived has not added. */
async function removeAddress(address: string, options: Abortable): Promise<void> {
  const prefix = toHostPrefix(address);
  const lines = await runCommand(["ip", "-oneline", "address", "show", "to", prefix], options);
  for (const line of lines.split("\n")) {
    const [_index, device = "", _family, found] = line.split(/\s+/);
    if (found === prefix)
      await runCommand(["ip", "address", "del", prefix, "dev", device], options);
  }
}

/** Also resolves at the timeout. */
async function pollUntil(isDone: () => boolean, timeoutMs: number, options: Abortable) {
  const endMs = systemClock.monotonic() + timeoutMs;
  while (!isDone() && systemClock.monotonic() < endMs) await systemClock.sleep(pollMs, options);
}

function readIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "ESRCH") return undefined;
    throw error;
  }
}
