// Cluster-wide volume locks, which stop a volume's tasks during a copy, export or import.

import { randomUUID } from "node:crypto";
import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { type Abortable, Cell, type NodeId, Wakeup, whenCell } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { isSharedVolume } from "../../../model/spec/index.ts";
import {
  describeUnfinishedRestore,
  findRestoreHoldingBackups,
  findRestoreOfData,
} from "../../../model/state/backups/restores.ts";
import { hasTaskEnded } from "../../../model/state/has-task-ended.ts";
import {
  type Command,
  definitionsOfVolume,
  fullTaskName,
  nodeName,
  recordNameOf,
  type Task,
  tasksWithVolumes,
  type VolumeLock,
} from "../../../model/state/index.ts";
import { sumLeaveTimesMs } from "../../../model/state/scheduling/stop-order.ts";
import { awaitTurn } from "../../../model/state/volumes/await-turn.ts";
import type { VolumeDeps } from "./volume-deps.ts";
import { isNodeDown } from "./volume-rpc.ts";

/** Added to the stop timeout in a task's spec. */
const stopMarginMs = 120_000;
const releaseTimeoutMs = 5_000;

/** A held lock. Disposing it lets the tasks restart where they were. */
export type HeldLock = AsyncDisposable & {
  /** Also aborts if the cluster revokes the lock. */
  readonly signal: AbortSignal;
  /** The services whose tasks are stopped. */
  readonly services: string[];
  waitUntilStopped(): Promise<void>;
  /** Releases the lock and records `node` as the volume's location, so the tasks start there. */
  releaseTo(node: NodeId, standsInFor?: NodeId): Promise<void>;
};

/** The `purpose` of the lock under which tasks stop for a backup. */
export const backupPurpose = "backed up";

/** Acquires volume locks for this daemon's operations, and releases abandoned ones. */
export class VolumeLocks {
  /** Counts release attempts. A failed one leaves a lock for {@link releaseAbandoned}. */
  readonly releases = new Cell(0);
  readonly #deps: VolumeDeps;
  readonly #held = new Set<string>();

  constructor(deps: VolumeDeps) {
    this.#deps = deps;
  }

  async acquire(
    request: Omit<VolumeLock, "id" | "holder">,
    options: Abortable & { readonly author?: string },
  ): Promise<HeldLock> {
    const { state, self } = this.#deps;
    const scope = { ...request, volumes: withRecordNames(this.#deps, request.volumes) };
    const tasks = activeTasks(this.#deps, scope);
    const job = jobRefusal(tasks);
    if (job !== undefined) throw new ApiError("conflict", job);
    for (const volume of request.purpose === "restored" ? [] : scope.volumes) {
      const findRestore =
        request.purpose === backupPurpose ? findRestoreHoldingBackups : findRestoreOfData;
      const restore = findRestore(state.get(), volume);
      if (restore !== undefined) throw new ApiError("conflict", describeUnfinishedRestore(restore));
    }
    const id = randomUUID();
    const isLocked = () => state.get().volumeLocks?.some((lock) => lock.id === id) ?? false;
    await using cleanup = new AsyncDisposableStack();
    const revocation = cleanup.adopt(new AbortController(), (controller) => controller.abort());
    this.#held.add(id);
    cleanup.defer(async () => {
      const signal = timeoutSignal(releaseTimeoutMs);
      // If this fails, the lock is released later as abandoned.
      if (isLocked())
        await this.#submit({ kind: "unlock_volumes", id }, { signal }).catch(() => undefined);
      this.#held.delete(id);
      this.releases.set(this.releases.get() + 1);
    });
    await this.#submit({ kind: "lock_volumes", lock: { ...scope, id, holder: self } }, options);
    const signal = AbortSignal.any([options.signal, revocation.signal]);
    whenCell(state, () => !isLocked(), { signal }).then(
      () =>
        revocation.abort(
          new ApiError(
            "conflict",
            "The operation was aborted, because the cluster lost contact with this node and released its lock. Try again once the node is ready.",
          ),
        ),
      () => undefined,
    );
    const release = cleanup.move();
    return {
      signal,
      services: [...new Set(tasks.map(({ service }) => service))],
      waitUntilStopped: () => this.#waitUntilStopped(scope, { signal }),
      releaseTo: (node, standsInFor) =>
        this.#submit(
          { kind: "unlock_volumes", id, home: node, ...(standsInFor && { standsInFor }) },
          options,
        ),
      [Symbol.asyncDispose]: () => release.disposeAsync(),
    };
  }

  /**
   * Releases the locks of an earlier daemon of this node and, on the leader, those of failed nodes.
   */
  async releaseAbandoned(options: Abortable): Promise<void> {
    const { state, self, isLeader, isSettled, submit, recordEvent } = this.#deps;
    if (!isSettled.get()) return;
    for (const {
      id,
      holder,
      volumes: [volume = ""],
      purpose,
    } of state.get().volumeLocks?.filter(({ group }) => group === undefined) ?? []) {
      if (
        holder === self ? this.#held.has(id) : !(isLeader.get() && isNodeDown(this.#deps, holder))
      )
        continue;
      if ((await submit({ kind: "unlock_volumes", id }, options)).kind === "rejected") continue;
      const name = nodeName(state.get(), holder);
      recordEvent(
        "VolumeWorkFailed",
        volume,
        `${name} went down while ${volume} was being ${purpose}. Its tasks restart where they were. Repeat the operation when ${name} is back.`,
      );
    }
  }

  async #waitUntilStopped(
    scope: Pick<VolumeLock, "volumes" | "nodes">,
    { signal }: Abortable,
  ): Promise<void> {
    const { state, observations, clock } = this.#deps;
    const refusal = await awaitTurn(this.#deps, scope, { signal });
    if (refusal !== undefined) throw new ApiError("conflict", refusal);
    const remaining = () =>
      tasksWithVolumes(state.get(), scope).filter(
        (task) => !hasTaskEnded(observations.get(), task),
      );
    const untilMs = clock.monotonic() + sumLeaveTimesMs(state.get(), remaining()) + stopMarginMs;
    const changed = new Wakeup();
    using cleanup = new DisposableStack();
    for (const cell of [state, observations]) cleanup.defer(cell.subscribe(() => changed.wake()));
    for (let [task] = remaining(); task !== undefined; [task] = remaining()) {
      const atMostMs = untilMs - clock.monotonic();
      if (atMostMs <= 0 || isNodeDown(this.#deps, task.nodeId)) {
        const name = nodeName(state.get(), task.nodeId);
        throw new ApiError(
          "timed_out",
          `${name} did not confirm that ${fullTaskName(state.get(), task)} has stopped. Check that node, then try again.`,
        );
      }
      changed.reset();
      await changed.wait(clock, { atMostMs, signal });
      signal.throwIfAborted();
    }
  }

  async #submit(command: Command, options: Abortable): Promise<void> {
    const outcome = await this.#deps.submit(command, options);
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    await whenCell(this.#deps.state, ({ index }) => index >= outcome.index, options);
  }
}

/** Returns the tasks that should be running with any of these volumes. */
export function activeTasks(
  deps: VolumeDeps,
  { volumes, nodes }: Pick<VolumeLock, "volumes" | "nodes">,
): readonly Task[] {
  return tasksWithVolumes(deps.state.get(), {
    volumes: withRecordNames(deps, volumes),
    nodes,
  }).filter(({ desired, result }) => desired === "running" && result === undefined);
}

/** The nodes whose tasks see the files that `node` has in a volume. */
export function nodesSharing(
  { state }: VolumeDeps,
  volume: string,
  node: NodeId,
): readonly NodeId[] {
  const isShared = definitionsOfVolume(state.get(), volume).some(isSharedVolume);
  return isShared ? [...state.get().nodes.keys()] : [node];
}

/** Why an export or backup has to wait. Both causes end with a change of the state. */
export function findReadBlocker(
  deps: VolumeDeps,
  read: { readonly volume: string; readonly node: NodeId; readonly stops?: boolean | undefined },
): string | undefined {
  const { volume, node, stops } = read;
  const lock = deps.state
    .get()
    .volumeLocks?.find(({ volumes, nodes }) => volumes.includes(volume) && nodes.includes(node));
  if (lock !== undefined) return `It is being ${lock.purpose}.`;
  const restore = findRestoreHoldingBackups(deps.state.get(), volume);
  if (restore !== undefined) return describeUnfinishedRestore(restore);
  const where = { volumes: [volume], nodes: nodesSharing(deps, volume, node) };
  return stops ? jobRefusal(activeTasks(deps, where)) : undefined;
}

/** A lock stops no job, so it cannot be taken while one of these tasks belongs to a job. */
function jobRefusal(tasks: readonly Task[]): string | undefined {
  const job = tasks.find(({ run }) => run !== undefined);
  return job && `The job ${job.service} is using the volume. Wait until it has finished.`;
}

function withRecordNames({ state }: VolumeDeps, volumes: readonly string[]): readonly string[] {
  return [...new Set(volumes.flatMap((volume) => [volume, recordNameOf(state.get(), volume)]))];
}
