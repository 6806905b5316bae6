// Tracks the process runtime's containers, each of which is a directory on disk.

import { type FSWatcher, watch } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, type Logger, messageOf, type NodeId } from "../../../../lib/index.ts";
import { containerLabels } from "../../container-labels.ts";
import { ProcessMonitor } from "./process-monitor.ts";
import type { ProcessPortAllocator } from "./process-ports.ts";
import {
  clearRun,
  listContainerIds,
  type ProcessRecord,
  readProcessRecord,
  writeProcessRecord,
} from "./process-record.ts";

const pollMs = 1_000;
/** Ids are never reused, so a forgotten one matters only while its directory is being deleted. */
const maxForgottenIds = 10_000;

/**
 * Keeps one monitor per container. The disk is the source of truth: new directories are adopted,
 * and deleted ones forgotten.
 */
export class ProcessContainers implements AsyncDisposable {
  readonly folder: string;
  readonly bootId: string;
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };
  readonly #ports: ProcessPortAllocator;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #onChange: () => void;
  readonly #monitors = new Map<string, ProcessMonitor>();
  readonly #forgottenIds = new Set<string>();
  readonly #closing = new AbortController();
  readonly #watcher: FSWatcher;
  readonly #polling: Promise<void>;

  constructor(options: {
    readonly folder: string;
    readonly bootId: string;
    readonly owner: { readonly nodeId: NodeId; readonly clusterId: string };
    readonly ports: ProcessPortAllocator;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly onChange: () => void;
  }) {
    this.folder = options.folder;
    this.bootId = options.bootId;
    this.#owner = options.owner;
    this.#ports = options.ports;
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#onChange = options.onChange;
    this.#watcher = watch(options.folder, { persistent: false }, () => {
      this.refresh().catch((error: unknown) =>
        this.#warn(
          error,
          "cannot read the containers directory; check the data directory's disk space and permissions",
        ),
      );
    });
    this.#polling = this.#poll();
  }

  get monitors(): readonly ProcessMonitor[] {
    return [...this.#monitors.values()];
  }

  get closingSignal(): AbortSignal {
    return this.#closing.signal;
  }

  find(containerId: string): ProcessMonitor | undefined {
    return this.#monitors.get(containerId);
  }

  adopt(record: ProcessRecord): ProcessMonitor {
    const known = this.#monitors.get(record.id);
    if (known !== undefined) return known;
    const monitor = new ProcessMonitor({
      record,
      folder: join(this.folder, record.id),
      bootId: this.bootId,
      clock: this.#clock,
      logger: this.#logger,
      signal: this.#closing.signal,
      onChange: () => {
        if (monitor.hasExited) this.#ports.release(record.id);
        this.#onChange();
      },
    });
    this.#monitors.set(record.id, monitor);
    this.#ports.adopt(record.id, record);
    return monitor;
  }

  /** Updates the name and labels of a running container. */
  async relabel(
    { record, folder }: ProcessMonitor,
    changes: Pick<ProcessRecord, "name" | "labels">,
  ): Promise<void> {
    const next = { ...record, ...changes };
    await writeProcessRecord(folder, next);
    this.#monitors.get(record.id)?.setRecord(next);
  }

  /** Prepares an exited container for a restart. `writeNewRecord` persists its new record. */
  async prepareRestart(
    containerId: string,
    writeNewRecord: () => Promise<ProcessRecord>,
  ): Promise<ProcessMonitor> {
    const before = this.#monitors.get(containerId);
    await before?.retire(); // Its monitor is still registered, so a concurrent refresh cannot adopt it half-written.
    const record = await writeNewRecord();
    await clearRun(join(this.folder, containerId));
    this.#monitors.delete(containerId);
    return this.adopt(record);
  }

  /** Synchronizes the monitors with the directories on disk. */
  async refresh(): Promise<void> {
    // Take the snapshot first: a container adopted during the read may be missing from the result.
    const before = [...this.#monitors];
    const ids = new Set(await listContainerIds(this.folder));
    for (const [id, monitor] of before) {
      if (ids.has(id) || this.#monitors.get(id) !== monitor) continue;
      this.#forget(id);
      await monitor.handleDeletion();
      this.#onChange();
    }
    for (const id of ids) {
      if (this.#monitors.has(id)) continue;
      const record = await readProcessRecord(join(this.folder, id));
      const isOwned =
        record?.id === id &&
        record.labels[containerLabels.nodeId] === this.#owner.nodeId &&
        record.labels[containerLabels.clusterId] === this.#owner.clusterId;
      if (isOwned && !this.#forgottenIds.has(id)) this.adopt(record);
    }
  }

  /** Deletes the directory of a stopped container. */
  async remove(containerId: string): Promise<void> {
    const monitor = this.#monitors.get(containerId);
    this.#forget(containerId); // First, so that a concurrent refresh cannot adopt it again.
    await monitor?.retire();
    await rm(join(this.folder, containerId), { recursive: true, force: true });
    this.#onChange();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new Error("The runtime has been closed."));
    this.#watcher.close();
    for (const monitor of this.#monitors.values()) monitor.close();
    await this.#polling;
  }

  #forget(containerId: string): void {
    if (this.#forgottenIds.size >= maxForgottenIds) this.#forgottenIds.clear();
    this.#forgottenIds.add(containerId);
    this.#monitors.delete(containerId);
    this.#ports.release(containerId);
  }

  /**
   * Catches the changes that cause no filesystem event. Each round reads the containers that may be
   * stale, and one other in turn, so that its cost does not grow with their number.
   */
  async #poll(): Promise<void> {
    const { signal } = this.#closing;
    for (let round = 0; !signal.aborted; round += 1) {
      await this.#clock.sleep(pollMs, { signal, slackMs: pollMs / 2 }).catch(() => undefined);
      const active = this.monitors.filter(({ hasExited }) => !hasExited);
      const inTurn = active[round % active.length];
      const due = active.filter(
        (each) => each === inTurn || each.mayBeStale || each.log.awaitsTruncation,
      );
      for (const monitor of due) {
        if (signal.aborted) return;
        monitor.log.touch();
        await monitor
          .check()
          .catch((error: unknown) =>
            this.#warn(error, "cannot read a container's process state; will retry"),
          );
      }
    }
  }

  #warn(error: unknown, message: string): void {
    this.#logger.warn({ reason: messageOf(error) }, message);
  }
}
