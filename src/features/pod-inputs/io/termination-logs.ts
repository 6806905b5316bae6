// The files in which the containers of pods leave their termination messages. A log is in memory
// while its container runs. Its end is then saved on disk, for a restarted daemon to report again.

import { hash } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { type Container, containerLabels } from "../../../agent/runtime/index.ts";
import { ignoreCodes, type Logger, messageOf, type TaskId, taskId } from "../../../lib/index.ts";
import { writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import { readTail } from "../../../lib/io/open-file.ts";
import { runTool } from "../../../lib/io/run-tool.ts";
import { maxTerminationMessageBytes } from "../../../model/state/termination-messages.ts";
import type { TaskMemory } from "../../secrets/io/task-memory.ts";

/** Some programs copy all their output there. The writer's memory limit also covers it. */
const maxBytesPerPod = 16 * 2 ** 20;
/** A container's status shows this many exits. */
const keptRuns = 2;
const directoryName = "termination";

type Run = Pick<Container, "taskId" | "labels">;

export class TerminationLogs {
  readonly #memory: TaskMemory;
  readonly #saved: string;
  readonly #logger: Logger;
  /** The containers of a pod may start concurrently. */
  readonly #mounting = new Map<TaskId, Promise<unknown>>();

  constructor(memory: TaskMemory, savedDirectory: string, logger: Logger) {
    this.#memory = memory;
    this.#saved = savedDirectory;
    this.#logger = logger;
  }

  /** Returns the path of an empty log that every user of the container may write. */
  async create(run: Run): Promise<string> {
    const { taskId: task } = run;
    const memory = await this.#memory.select(task);
    const directory = join(memory.makeDirectory(task), directoryName);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    // Only there does the engine see the daemon's mounts.
    if (memory === this.#memory.own && isMountPoint(memory.root))
      await this.#limitSize(task, directory);
    const name = fileNameOf(run);
    const path = join(directory, name);
    removeOtherRuns(directory, name);
    removeOtherRuns(join(this.#saved, task), name);
    writeFileSync(path, "");
    chmodSync(path, 0o666);
    return path;
  }

  /** Returns the end of an exited container's log. Empty if it wrote nothing, or had no log. */
  async read(run: Run): Promise<string> {
    const name = fileNameOf(run);
    const tail =
      (await this.#save(run.taskId, name)) ??
      (await readMessage(join(this.#saved, run.taskId, name)));
    return tail?.toString() ?? "";
  }

  /** Frees the memory of a task whose containers have all exited. Its messages stay readable. */
  async release(task: TaskId): Promise<void> {
    const directory = this.#directoryOf(task);
    if (!existsSync(directory)) return;
    for (const name of readdirSync(directory)) await this.#save(task, name);
    if (isMountPoint(directory)) await runTool("umount", ["--lazy", directory]);
  }

  /** Deletes the saved messages of all other tasks. */
  retainSaved(isNeeded: (task: TaskId) => boolean): void {
    for (const name of listNames(this.#saved))
      if (!isNeeded(taskId(name)))
        rmSync(join(this.#saved, name), { recursive: true, force: true });
  }

  /** Limits the logs that have no tmpfs of their own. */
  emptyOversized(): void {
    for (const task of this.#memory.shared.tasks) {
      const directory = this.#directoryOf(task);
      const paths = listNames(directory).map((name) => join(directory, name));
      for (const path of paths)
        if (statSync(path).blocks * 512 > maxBytesPerPod) truncateSync(path);
    }
  }

  /** With a tmpfs for each pod, none can take the space that the files of others need. */
  async #limitSize(task: TaskId, directory: string): Promise<void> {
    if (isMountPoint(directory)) return;
    const options = `size=${maxBytesPerPod},mode=700,nosuid,nodev,noexec`;
    const mount = () => runTool("mount", ["-t", "tmpfs", "-o", options, "skein", directory]);
    await this.#mounting
      .getOrInsertComputed(task, mount)
      .finally(() => this.#mounting.delete(task));
  }

  /** Moves the end of a log to the disk, and returns it. Undefined if the log is not in memory. */
  async #save(task: TaskId, name: string): Promise<Buffer | undefined> {
    const path = join(this.#directoryOf(task), name);
    const tail = await readMessage(path);
    if (tail?.length) {
      try {
        mkdirSync(join(this.#saved, task), { recursive: true, mode: 0o700 });
        await writeFileAtomic(join(this.#saved, task, name), tail, { isVolatile: true });
      } catch (error) {
        this.#logger.warn(
          { taskId: task, error: messageOf(error) },
          "cannot save a termination message; a restart of the daemon will lose it",
        );
      }
    }
    rmSync(path, { force: true });
    return tail;
  }

  #directoryOf(task: TaskId): string {
    const { own, shared } = this.#memory;
    return join((shared.tasks.has(task) ? shared : own).root, task, directoryName);
  }
}

/** `CONTAINER.RUN`. The container's name is hashed, since it comes from a user. */
function fileNameOf({ labels }: Run): string {
  const container = hash("sha256", labels[containerLabels.container] ?? "").slice(0, 24);
  return `${container}.${labels[containerLabels.restarts] ?? 0}`;
}

/** Keeps the logs of the container's last runs before the one that `next` is named for. */
function removeOtherRuns(directory: string, next: string): void {
  const [nextContainer, nextRun] = next.split(".");
  for (const name of listNames(directory)) {
    const [container, run] = name.split(".");
    const age = Number(nextRun) - Number(run);
    if (container === nextContainer && (age <= 0 || age > keptRuns))
      rmSync(join(directory, name), { force: true });
  }
}

async function readMessage(path: string): Promise<Buffer | undefined> {
  return (await readTail(path, maxTerminationMessageBytes).catch(ignoreCodes("ENOENT")))?.bytes;
}

function listNames(directory: string): readonly string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function isMountPoint(directory: string): boolean {
  return statSync(directory).dev !== statSync(dirname(directory)).dev;
}
