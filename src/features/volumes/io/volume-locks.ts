// Cluster-wide volume locks, which stop a volume's tasks during a copy, export or import.

import { randomUUID } from "node:crypto";
import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { type Abortable, Cell, type NodeId, Wakeup, whenCell } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { isSharedVolume, stopTimeMs } from "../../../model/spec/index.ts";
import {
  type Command,
  fullTaskName,
  nodeName,
  recordNameOf,
  statusOf,
  type Task,
  tasksWithVolumes,
  templateOf,
  usesOfVolume,
  type VolumeLock,
} from "../../../model/state/index.ts";
import type { VolumeParts } from "./volume-parts.ts";
import { isAway } from "./volume-rpc.ts";

/** Added to the stop timeout in a task's spec. */
const stopPatienceMs = 120_000;
const releaseTimeoutMs = 5_000;

/** A held lock. Disposing it lets the tasks restart where they were. */
export type HeldLock = AsyncDisposable & {
  /** Also aborts if the cluster revokes the lock. */
  readonly signal: AbortSignal;
  /** The services whose tasks are stopped. */
  readonly services: string[];
  untilStopped(): Promise<void>;
  /** Releases the lock and records `node` as the volume's location, so the tasks start there. */
  settleOn(home: NodeId, standsInFor?: NodeId): Promise<void>;
};

/** Acquires volume locks for this daemon's operations, and releases abandoned ones. */
export class VolumeLocks {
  /** Counts release attempts. A failed one leaves a lock for {@link releaseAbandoned}. */
  readonly releases = new Cell(0);
  readonly #parts: VolumeParts;
  readonly #held = new Set<string>();

  constructor(parts: VolumeParts) {
    this.#parts = parts;
  }

  async take(
    request: Omit<VolumeLock, "id" | "holder">,
    asking: Abortable & { readonly author?: string },
  ): Promise<HeldLock> {
    const { state, self } = this.#parts;
    const what = { ...request, volumes: withRecordNames(this.#parts, request.volumes) };
    const tasks = activeTasks(this.#parts, what);
    const job = jobRefusal(tasks);
    if (job !== undefined) throw new ApiError("conflict", job);
    const id = randomUUID();
    const isLocked = () => state.get().volumeLocks?.some((lock) => lock.id === id) ?? false;
    await using undo = new AsyncDisposableStack();
    const over = undo.adopt(new AbortController(), (controller) => controller.abort());
    this.#held.add(id);
    undo.defer(async () => {
      const signal = timeoutSignal(releaseTimeoutMs);
      // If this fails, the lock is released later as abandoned.
      if (isLocked())
        await this.#submit({ kind: "unlock_volumes", id }, { signal }).catch(() => undefined);
      this.#held.delete(id);
      this.releases.set(this.releases.get() + 1);
    });
    await this.#submit({ kind: "lock_volumes", lock: { ...what, id, holder: self } }, asking);
    const signal = AbortSignal.any([asking.signal, over.signal]);
    whenCell(state, () => !isLocked(), { signal }).then(
      () =>
        over.abort(
          new ApiError(
            "conflict",
            "The operation was aborted, because the cluster lost contact with this node and released its lock.",
          ),
        ),
      () => undefined,
    );
    const release = undo.move();
    return {
      signal,
      services: [...new Set(tasks.map(({ service }) => service))],
      untilStopped: () => this.#untilStopped(what, { signal }),
      settleOn: (home, standsInFor) =>
        this.#submit(
          { kind: "unlock_volumes", id, home, ...(standsInFor && { standsInFor }) },
          asking,
        ),
      [Symbol.asyncDispose]: () => release.disposeAsync(),
    };
  }

  /**
   * Releases the locks of an earlier daemon of this node and, on the leader, those of failed nodes.
   */
  async releaseAbandoned(wanted: Abortable): Promise<void> {
    const { state, self, isLeader, isSettled, submit, tell } = this.#parts;
    if (!isSettled.get()) return;
    for (const {
      id,
      holder,
      volumes: [volume = ""],
      purpose,
    } of state.get().volumeLocks ?? []) {
      if (holder === self ? this.#held.has(id) : !(isLeader.get() && isAway(this.#parts, holder)))
        continue;
      if ((await submit({ kind: "unlock_volumes", id }, wanted)).kind === "rejected") continue;
      const who = nodeName(state.get(), holder);
      tell(
        "VolumeWorkFailed",
        volume,
        `${who} went down while ${volume} was being ${purpose}. Its tasks restart where they were.`,
      );
    }
  }

  async #untilStopped(
    what: Pick<VolumeLock, "volumes" | "nodes">,
    { signal }: Abortable,
  ): Promise<void> {
    const { state, observations, clock } = this.#parts;
    const left = () => tasksWithVolumes(state.get(), what).filter((task) => !this.#hasEnded(task));
    const times = left()
      .flatMap((task) => templateOf(state.get(), task) ?? [])
      .map(stopTimeMs);
    const untilMs = clock.monotonic() + Math.max(0, ...times) + stopPatienceMs;
    const changed = new Wakeup();
    using undo = new DisposableStack();
    for (const cell of [state, observations]) undo.defer(cell.subscribe(() => changed.wake()));
    for (let [task] = left(); task !== undefined; [task] = left()) {
      const atMostMs = untilMs - clock.monotonic();
      if (atMostMs <= 0 || isAway(this.#parts, task.nodeId)) {
        const who = nodeName(state.get(), task.nodeId);
        throw new ApiError(
          "timed_out",
          `${who} did not confirm that ${fullTaskName(state.get(), task)} has stopped.`,
        );
      }
      changed.reset();
      await changed.wait(clock, { atMostMs, signal });
      signal.throwIfAborted();
    }
  }

  #hasEnded(task: Task): boolean {
    const observations = this.#parts.observations.get();
    const report = observations.reports.get(task.nodeId);
    if (report === undefined || report.isEngineSilent) return false;
    const knows =
      task.result !== undefined || report.appliedIndex >= (task.stoppedAtIndex ?? Infinity);
    return (
      knows && ["completed", "failed", undefined].includes(statusOf(observations, task)?.phase)
    );
  }

  async #submit(command: Command, asking: Abortable): Promise<void> {
    const outcome = await this.#parts.submit(command, asking);
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    await whenCell(this.#parts.state, ({ index }) => index >= outcome.index, asking);
  }
}

/** Returns the tasks that should be running with any of these volumes. */
export function activeTasks(
  parts: VolumeParts,
  { volumes, nodes }: Pick<VolumeLock, "volumes" | "nodes">,
): readonly Task[] {
  return tasksWithVolumes(parts.state.get(), {
    volumes: withRecordNames(parts, volumes),
    nodes,
  }).filter(({ desired, result }) => desired === "running" && result === undefined);
}

/** The nodes whose tasks see the files that `node` has in a volume. */
export function nodesSharing(
  { state }: VolumeParts,
  volume: string,
  node: NodeId,
): readonly NodeId[] {
  const isShared = usesOfVolume(state.get(), volume).some(({ mount }) => isSharedVolume(mount));
  return isShared ? [...state.get().nodes.keys()] : [node];
}

/** A lock stops no job, so it cannot be taken while one of these tasks belongs to a job. */
export function jobRefusal(tasks: readonly Task[]): string | undefined {
  const job = tasks.find(({ run }) => run !== undefined);
  return job && `The job ${job.service} is using the volume. Wait until it has finished.`;
}

function withRecordNames({ state }: VolumeParts, volumes: readonly string[]): readonly string[] {
  if (state.get().storage === undefined) return volumes;
  return [...new Set(volumes.flatMap((volume) => [volume, recordNameOf(state.get(), volume)]))];
}
