// Backs up volumes to archives on their cron schedules, and rotates the archives.

import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import {
  type Abortable,
  codeOf,
  isFarAhead,
  messageOf,
  type NodeId,
  pluralize,
} from "../../../lib/index.ts";
import { createAtomic, createDirectorySync } from "../../../lib/io/atomic-file.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { nextDueMs, parseCron, type VolumeSettings } from "../../../model/spec/index.ts";
import {
  allStorageMounts,
  isLocalVolume,
  mayMatchVolume,
  nodeName,
  tasksOf,
  volumeLocationNodes,
  volumesOfTask,
} from "../../../model/state/index.ts";
import { isLeftoverCopy } from "../deletion.ts";
import { dataLineage, expiredArchives } from "../export-retention.ts";
import { inspectArchiveFile, writeArchiveFile } from "./archive-file.ts";
import type { VolumeContext } from "./find-volumes.ts";
import type { LocalVolumes } from "./local-volumes.ts";
import { activeTasks, jobRefusal, nodesSharing } from "./volume-locks.ts";
import { isNodeDown } from "./volume-rpc.ts";

type Plan = NonNullable<VolumeSettings["export"]> & {
  readonly volume: string;
  readonly node: NodeId;
  /** When its service was created; wall clock, ms. */
  readonly sinceMs: number;
};

/** An export that is due and has not succeeded yet. */
type Pending = {
  /** Monotonic, ms. */
  readonly notBeforeMs: number;
  readonly failures: number;
};

/** Few, because each attempt may stop the tasks. After the last, the next due time is awaited. */
const retryDelaysMs = [60_000, 300_000, 1_500_000];
/** An export waits for a busy volume without limit, but is reported as failed after this time. */
const busyWarningMs = 600_000;
const maxCauseLength = 150;
const stamp = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.tar\.gz$/;

/** Each node exports its own volumes, one at a time. The archives are the only persistent state. */
export class ScheduledExports {
  readonly #context: VolumeContext;
  readonly #local: LocalVolumes;
  /** By plan: the time up to which due exports have been handled; wall clock, ms. */
  #doneUntilMs = new Map<string, number>();
  readonly #pending = new Map<string, Pending>();
  /** By plan: why the last export on this node failed. */
  readonly #failures = new Map<string, string>();

  constructor(context: VolumeContext, local: LocalVolumes) {
    this.#context = context;
    this.#local = local;
  }

  /** Shown in `skein status`, because backup events are rarely read until the backup is needed. */
  warnings(): readonly NodeWarning[] {
    if (this.#failures.size === 0) return [];
    return [...this.#plans()].flatMap(([key, { volume }]) => {
      const cause = this.#failures.get(key)?.replace(/\.$/, "");
      const subject = `the last export of the volume ${volume} has failed.`;
      return cause === undefined
        ? []
        : nodeWarning("export_failed", `${subject} ${cause}`, {
            remedy: "Fix this before the next export is due.",
          });
    });
  }

  /** Runs the exports that are due. One export covers any number of missed times. */
  async runDue(options: Abortable): Promise<void> {
    const { clock, isSettled } = this.#context;
    if (!isSettled.get()) return;
    const doneUntilMs = new Map<string, number>();
    for (const [key, plan] of this.#plans()) {
      const markMs = this.#doneUntilMs.get(key);
      const afterMs =
        markMs === undefined || isFarAhead(markMs, clock.now())
          ? await this.#lastExportMs(plan)
          : markMs;
      const parsed = parseCron(plan.cron);
      const dueMs =
        parsed.kind === "valid" ? nextDueMs(parsed.cron, plan.timezone, afterMs) : undefined;
      const nowMs = clock.now();
      const isDue = dueMs !== undefined && dueMs <= nowMs;
      if (isDue) this.#enqueue(key, plan);
      await this.#attempt(key, plan, options);
      doneUntilMs.set(key, isDue ? nowMs : afterMs);
    }
    this.#doneUntilMs = doneUntilMs;
    for (const byPlan of [this.#failures, this.#pending]) {
      for (const key of byPlan.keys()) if (!doneUntilMs.has(key)) byPlan.delete(key);
    }
  }

  /** Returns the plans of all nodes. A shared volume is exported by only one of them. */
  #plans(): ReadonlyMap<string, Plan> {
    const state = this.#context.state.get();
    const plans = [...state.services].flatMap(([key, service]) =>
      Object.entries(service.spec.volumes ?? {}).flatMap(([source, { export: schedule }]) => {
        if (schedule === undefined) return [];
        const pinned = allStorageMounts(state)
          .filter((mount) => mount.service === key && isLocalVolume(mount))
          .filter(({ name }) => mayMatchVolume(source, name) && !name.includes("{{"))
          .flatMap(({ name: volume }) =>
            [...volumeLocationNodes(state, volume)].map((node) => ({ volume, node })),
          );
        const mounted = tasksOf(state, key)
          .filter(({ desired }) => desired === "running")
          .flatMap((task) =>
            volumesOfTask(state, task)
              .filter((each) => each.source === source)
              .map(({ volume }) => ({ volume, node: task.nodeId })),
          );
        return (pinned.length > 0 ? pinned : mounted).map((where) => ({
          ...schedule,
          ...where,
          sinceMs: service.createdAtMs,
        }));
      }),
    );
    return new Map(
      plans.map((plan) => [
        `${plan.volume} ${nodesSharing(this.#context, plan.volume, plan.node)}`,
        plan,
      ]),
    );
  }

  #enqueue(key: string, plan: Plan): void {
    const { self, clock, isLeader } = this.#context;
    if (plan.node === self) {
      const notBeforeMs = Math.min(
        this.#pending.get(key)?.notBeforeMs ?? Infinity,
        clock.monotonic(),
      );
      this.#pending.set(key, { notBeforeMs, failures: 0 });
      return;
    }
    this.#pending.delete(key);
    this.#failures.delete(key);
    if (isLeader.get() && isNodeDown(this.#context, plan.node))
      this.#reportFailure(key, plan, "The node is not responding.");
  }

  async #attempt(key: string, plan: Plan, options: Abortable): Promise<void> {
    const { self, clock, recordEvent } = this.#context;
    const pending = this.#pending.get(key);
    if (pending === undefined || pending.notBeforeMs > clock.monotonic() || plan.node !== self)
      return;
    const busy = this.#findBlocker(plan);
    if (busy !== undefined) {
      const isLate = clock.monotonic() - pending.notBeforeMs > busyWarningMs;
      if (isLate && !this.#failures.has(key)) this.#reportFailure(key, plan, busy);
      return;
    }
    this.#pending.delete(key);
    try {
      const path = await this.#export(plan, options);
      const extra = (await this.#rotate(plan, path)) - plan.keep;
      const kept =
        extra > 0
          ? ` Its data was reset or has shrunk, so rotation keeps ${pluralize(extra, "older archive")}.`
          : "";
      this.#failures.delete(key);
      recordEvent(
        "VolumeExported",
        plan.volume,
        `${plan.volume} on ${this.#local.node} was exported to ${path}.${kept}`,
      );
    } catch (error) {
      options.signal.throwIfAborted();
      const delayMs = retryDelaysMs[pending.failures];
      if (delayMs !== undefined)
        this.#pending.set(key, {
          notBeforeMs: clock.monotonic() + delayMs,
          failures: pending.failures + 1,
        });
      this.#reportFailure(key, plan, messageOf(error));
    }
  }

  #reportFailure(key: string, { volume, node }: Plan, cause: string): void {
    const { self, state, recordEvent } = this.#context;
    if (node === self) this.#failures.set(key, cause.slice(0, maxCauseLength));
    recordEvent(
      "VolumeExportFailed",
      volume,
      `${volume} on ${nodeName(state.get(), node)} was not exported; earlier archives are kept, and the export will be tried again. ${cause}`,
    );
  }

  /** Both causes end with a change of the state, which triggers the next attempt. */
  #findBlocker({ volume, node, stops }: Plan): string | undefined {
    const lock = this.#context.state
      .get()
      .volumeLocks?.find(({ volumes, nodes }) => volumes.includes(volume) && nodes.includes(node));
    if (lock !== undefined) return `It is being ${lock.purpose}.`;
    const where = { volumes: [volume], nodes: nodesSharing(this.#context, volume, node) };
    return stops ? jobRefusal(activeTasks(this.#context, where)) : undefined;
  }

  async #export(plan: Plan, options: Abortable): Promise<string> {
    await this.#checkSource(plan, options);
    const { directory, prefix } = this.#archiveLocation(plan);
    // A configured directory is not created, since it may be the mount point of a missing disk.
    if (plan.directory === undefined) createDirectorySync(directory);
    // Fails for a missing directory before any task is stopped.
    await this.#archives(plan);
    const time = new Date(this.#context.clock.now()).toISOString().replace(/[-:]|\.\d+/g, "");
    const pathOf = (end: string) => join(directory, `${prefix}${end}`);
    const write = (temporary: string) => this.#write(plan, temporary, options);
    await createAtomic(pathOf(`${time}.tar.gz`), write, { temporary: pathOf("part") });
    return pathOf(`${time}.tar.gz`);
  }

  async #checkSource({ volume, stops }: Plan, options: Abortable): Promise<void> {
    const [view] = await this.#local.views(volume, options);
    if (view === undefined || view.status === "lost")
      throw new Error("Its data is missing. Restore or reset the volume.");
    if (view.status === "incomplete")
      throw new Error("It is an incomplete copy. Repeat the copy or import.");
    if (isLeftoverCopy(view)) throw new Error("It is no longer the current copy.");
    if (stops && view.kind === "memory") {
      throw new Error("It is in memory and would be empty after a stop: remove `stop`.");
    }
  }

  async #write({ volume, node, stops }: Plan, path: string, options: Abortable): Promise<void> {
    const subject = {
      volumes: [volume],
      nodes: nodesSharing(this.#context, volume, node),
      purpose: "exported",
    };
    await using lock = stops ? await this.#context.locks.acquire(subject, options) : undefined;
    await lock?.waitUntilStopped();
    const { signal } = lock ?? options;
    const lineage = dataLineage(
      this.#context.state.get(),
      volume,
      await this.#local.store.probe(volume, { signal }),
    );
    const read = (reading: Abortable) => this.#context.peers.read(node, volume, reading);
    await writeArchiveFile(path, { read, lineage }, { ...this.#context, signal });
  }

  /** Deletes the archives that the newest one supersedes. Returns how many remain. */
  async #rotate(plan: Plan, newest: string): Promise<number> {
    const earlier = (await this.#archives(plan)).filter(({ path }) => path !== newest);
    const archives = await Array.fromAsync(
      [{ path: newest, atMs: Infinity }, ...earlier],
      async ({ path, atMs }) => {
        const archive = await inspectArchiveFile(path);
        // Version 0.2 recorded no lineage. An archive older than the service may hold other data.
        return {
          ...archive,
          path,
          lineage: archive.lineage ?? (atMs < plan.sinceMs ? "unknown" : undefined),
        };
      },
    );
    const expired = expiredArchives(archives, plan.keep);
    for (const { path } of expired) await rm(path, { force: true });
    return archives.length - expired.length;
  }

  /**
   * Returns the time of the newest archive, or now if there is none. It is never before the
   * service's creation, so that after a restore the empty volume does not immediately replace an
   * archive.
   */
  async #lastExportMs(plan: Plan): Promise<number> {
    const { self, clock } = this.#context;
    const [newest] = plan.node === self ? await this.#archives(plan).catch(() => []) : [];
    return Math.min(Math.max(newest?.atMs ?? Infinity, plan.sinceMs), clock.now());
  }

  /** Lists archives, newest first. Any that a wrong clock has dated in the future come last. */
  async #archives(plan: Plan) {
    const nowMs = this.#context.clock.now();
    const { directory, prefix } = this.#archiveLocation(plan);
    const names = await readdir(directory).catch((error: unknown) => {
      throw codeOf(error) === "ENOENT"
        ? new Error(`The directory ${directory} does not exist. Create or mount it.`)
        : error;
    });
    return names
      .filter((name) => name.startsWith(prefix))
      .map((name) => name.slice(prefix.length))
      .filter((end) => stamp.test(end))
      .map((end) => ({
        path: join(directory, `${prefix}${end}`),
        atMs: Date.parse(end.replace(stamp, "$1-$2-$3T$4:$5:$6Z")),
      }))
      .filter(({ atMs }) => !Number.isNaN(atMs))
      .sort(
        (a, b) =>
          Number(isFarAhead(a.atMs, nowMs)) - Number(isFarAhead(b.atMs, nowMs)) || b.atMs - a.atMs,
      );
  }

  /** The prefix includes the node's name, since several nodes may write to one file server. */
  #archiveLocation({ volume, directory = join(this.#context.dataDirectory, "exports") }: Plan) {
    return {
      directory,
      prefix: `${encodeURIComponent(volume)}@${encodeURIComponent(this.#local.node)}.`,
    };
  }
}
