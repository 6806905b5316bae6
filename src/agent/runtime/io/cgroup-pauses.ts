// Pauses containers with the kernel's cgroup freezer. See docs/design/storage.md.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { accessSync, constants, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import {
  type Abortable,
  type Clock,
  codeOf,
  ignoreCodes,
  type Logger,
  messageOf,
} from "../../../lib/index.ts";
import { inheritOomScore } from "../../../lib/io/oom-score.ts";
import { toolEnvironment } from "../../../lib/io/run-tool.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { parseMemberships } from "../../../lib/stats/cgroup.ts";
import type { ContainerPauses, PausableContainer, Pause } from "../container-pauses.ts";

/**
 * One process both freezes and thaws, so no fault of the daemon can come between the two. It waits
 * for the end of its input, which the daemon's death also causes, or for the limit.
 */
const freezerScript = `
record=$1 seconds=$2; shift 2
trap : HUP INT TERM
for file; do case $file in *.freeze) echo 1;; *) echo FROZEN;; esac >"$file"; done
timeout "$seconds" cat
for file; do case $file in *.freeze) echo 0;; *) echo THAWED;; esac >"$file"; done
rm -f "$record"`;

const pollMs = 2;
const maxRemembered = 100;

type Options = {
  /** The file that lists the freezers of the current pause, in case its process is killed too. */
  readonly record: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Finds a container's `cgroup.freeze` or, with cgroup v1, its `freezer.state`. */
  readonly findFreezer?: (container: PausableContainer) => string | undefined;
};

export class CgroupPauses implements ContainerPauses {
  readonly #options: Required<Options>;
  readonly #turn = new Semaphore(1);
  #periods: readonly { readonly startMs: number; endMs: number }[] = [];

  /** Ends a pause that an earlier daemon has left. */
  constructor(options: Options) {
    this.#options = { findFreezer, ...options };
    this.#thawRecorded();
  }

  canPause(container: PausableContainer): boolean {
    return this.#options.findFreezer(container) !== undefined;
  }

  async listProcesses(container: PausableContainer): Promise<readonly number[]> {
    const freezer = this.#options.findFreezer(container);
    if (freezer === undefined) return [];
    const directory = dirname(freezer);
    const names = await readdir(directory, { recursive: true }).catch(ignoreRemoved);
    return (names ?? [])
      .filter((name) => basename(name) === "cgroup.procs")
      .flatMap((name) => readIfPresent(join(directory, name))?.match(/\d+/g) ?? [])
      .map(Number);
  }

  async pause(
    containers: readonly PausableContainer[],
    { limitMs, signal }: Abortable & { readonly limitMs: number },
  ): Promise<Pause> {
    const { clock } = this.#options;
    await using held = new AsyncDisposableStack();
    held.use(await this.#turn.acquire({ signal }));
    const freezers = containers.map(this.#options.findFreezer);
    const running = freezers.filter((file) => file !== undefined).filter(isThawed);
    const freezing = held.use(await this.#freeze(running, limitMs));
    // A container without a freezer has just exited, and may be starting again.
    const isFrozen = () => freezers.every((file) => file !== undefined && hasFrozen(file));
    while (freezing.isActive() && !isFrozen()) await clock.sleep(pollMs, { signal });
    return Object.assign(held.move(), { isHeld: () => freezing.isActive() && isFrozen() });
  }

  overlaps(startMs: number, endMs: number): boolean {
    return this.#periods.some((period) => period.startMs <= endMs && startMs <= period.endMs);
  }

  /** The engine runs no command in a frozen container. */
  async waitUntilResumed(options: Abortable): Promise<void> {
    using _turn = await this.#turn.acquire(options);
  }

  async #freeze(freezers: readonly string[], limitMs: number) {
    const { record, clock } = this.#options;
    const args = ["-c", freezerScript, "skein-freezer", record, String(limitMs / 1_000)];
    writeFileSync(record, freezers.join("\n"));
    const period = { startMs: clock.now(), endMs: Infinity };
    this.#periods = [...this.#periods.slice(1 - maxRemembered), period];
    const child = inheritOomScore(() =>
      spawn("/bin/sh", [...args, ...freezers], {
        detached: true,
        stdio: ["pipe", "ignore", "ignore"],
        env: toolEnvironment(),
      }),
    );
    const ended = once(child, "exit").finally(() => {
      this.#thawRecorded();
      period.endMs = clock.now();
    });
    await Promise.race([once(child, "spawn"), ended]);
    return {
      isActive: () => period.endMs === Infinity,
      [Symbol.asyncDispose]: async () => {
        child.stdin.destroy();
        await ended;
      },
    };
  }

  #thawRecorded(): void {
    const { record, logger } = this.#options;
    for (const file of readIfPresent(record)?.match(/.+/g) ?? []) {
      try {
        writeFileSync(file, isVersion2(file) ? "0" : "THAWED", { flag: "r+" });
      } catch (error) {
        if (codeOf(error) === "ENOENT") continue;
        logger.error({ file, error: messageOf(error) }, "cannot resume a paused container");
      }
    }
    rmSync(record, { force: true });
  }
}

/** Only a cgroup that is named after the container, so that nothing else is ever frozen. */
function findFreezer({ id, pid }: PausableContainer): string | undefined {
  const folders = parseMemberships(readIfPresent(`/proc/${pid}/cgroup`) ?? "", id);
  const [version1, version2] = [folders.get("freezer"), folders.get("")];
  const file = version1 ? `${version1}/freezer.state` : version2 && `${version2}/cgroup.freeze`;
  return file && isWritable(file) ? file : undefined;
}

function isWritable(file: string): boolean {
  try {
    accessSync(file, constants.W_OK);
    return true;
  } catch (error) {
    if (["ENOENT", "EACCES", "EROFS"].includes(codeOf(error) ?? "")) return false;
    throw error;
  }
}

function isVersion2(freezer: string): boolean {
  return freezer.endsWith(".freeze");
}

function isThawed(freezer: string): boolean {
  return /^(?:0|THAWED)/.test(readIfPresent(freezer) ?? "");
}

/** A process stops only when its system call has returned. */
function hasFrozen(freezer: string): boolean {
  const file = isVersion2(freezer) ? join(dirname(freezer), "cgroup.events") : freezer;
  return /^(?:frozen 1|FROZEN)$/m.test(readIfPresent(file) ?? "");
}

function readIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    return ignoreRemoved(error);
  }
}

/** A cgroup is removed with its container. */
const ignoreRemoved = ignoreCodes("ENOENT", "ENODEV", "ESRCH");
