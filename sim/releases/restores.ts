// Stands in for the restores that return the data of a release: the leader's, and that of
// `skein rollback --data`. Their plans and their end are those of the daemon.

import { ApiError } from "../../src/api/contract/index.ts";
import { buildStore } from "../../src/features/backups/restore-plan/members.ts";
import {
  planEnd,
  selectPoint,
  selectRelease,
  toRestoredData,
} from "../../src/features/backups/restore-plan/release-data.ts";
import { planServices, replanServices } from "../../src/features/backups/restore-plan/services.ts";
import { toUndoData } from "../../src/features/backups/restore-plan/undo.ts";
import type { Restore } from "../../src/model/state/backups/restore-record.ts";
import { type Command, preview, tasksOf } from "../../src/model/state/index.ts";
import {
  findRestorePoint,
  isReturnDue,
  listUnsettled,
} from "../../src/model/state/restore-points/progress.ts";
import type { StorageCluster } from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import type { Data } from "./data.ts";
import type { Programs } from "./programs.ts";
import { namespace } from "./project.ts";

type Scenario = {
  readonly context: StorageContext;
  readonly cluster: StorageCluster;
  readonly programs: Programs;
  readonly data: Data;
  onDataRollback(target: number): void;
};

export class Restores {
  readonly #scenario: Scenario;

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  /** Returns false if the data of that release cannot return. */
  rollBack(to: number): boolean {
    const { cluster, context } = this.#scenario;
    if (cluster.state.restores !== undefined) return false;
    try {
      const selection = selectRelease(cluster.state, namespace, to);
      // A user who is told that some data stays has to judge that.
      if (selection.warnings.some((warning) => warning.startsWith("no restore point")))
        return false;
      context.trace.line(() => `operator: ROLLBACK to release ${to} with its data`);
      return this.#begin(selection, selection.release && { release: selection.release });
    } catch (error) {
      if (error instanceof ApiError) return false;
      throw error;
    }
  }

  /** Takes the next step of the restore that is under way, or begins one that is due. */
  advance(): void {
    const { state } = this.#scenario.cluster;
    const [restore] = state.restores ?? [];
    if (restore === undefined) this.#returnDueData();
    else if (restore.phase === "downloading")
      this.#record({ ...replanServices(state, restore, undefined), phase: "replacing" });
    else if (this.#hasStopped(restore)) this.#replace(restore);
  }

  #hasStopped({ databases, clients }: Restore): boolean {
    const { cluster, programs } = this.#scenario;
    const tasks = [...databases, ...clients].flatMap(({ key }) => tasksOf(cluster.state, key));
    const running = new Set(programs.running.values().map(({ request }) => request.taskId));
    return tasks.every(({ id, desired }) => desired === "stopped" && !running.has(id));
  }

  #replace(restore: Restore): void {
    const { cluster, context, data } = this.#scenario;
    const isAutomatic = restore.isAutomatic === true;
    for (const { volume, id: from } of restore.data)
      data.replace(volume, { from, id: restore.id, isAutomatic });
    context.trace.line(() => `the data RETURNS: ${restore.data.map(({ volume }) => volume)}`);
    context.count(isAutomatic ? "automatic return of data" : "return of data");
    if (restore.release === undefined) {
      this.#record({ ...restore, phase: "ending" });
      this.#record({ ...restore, phase: "ending" }, { hasEnded: true });
      return;
    }
    this.#commit(planEnd(cluster.state, restore, cluster.wallMs));
    this.#scenario.onDataRollback(restore.release.to);
  }

  #returnDueData(): void {
    const { cluster, context } = this.#scenario;
    const release = listUnsettled(cluster.state).find(isReturnDue);
    if (release === undefined) return;
    const point = findRestorePoint(cluster.state, release.data.id);
    const fails = point === undefined || context.chance(0.1);
    if (!fails && this.#begin(selectPoint(cluster.state, point), { isAutomatic: true })) return;
    const change = { step: "not_returned", error: "The copy is gone." } as const;
    this.#commit({ kind: "record_release_data", namespace, releaseIndex: release.index, change });
  }

  #begin(
    { points, replaced }: ReturnType<typeof selectPoint>,
    kind: Pick<Restore, "release" | "isAutomatic"> = {},
  ): boolean {
    const { cluster, context } = this.#scenario;
    const { state } = cluster;
    const data = [
      ...points.flatMap((point) => point.data.map((each) => toRestoredData(state, point, each))),
      ...replaced.map((kept) => toUndoData(state, kept)),
    ];
    const saved = [...points.flatMap((point) => point.data), ...replaced];
    const servers = saved.filter(({ isServer }) => isServer).map(({ service }) => service);
    const store = buildStore(state, { data, scope: namespace, ...kind }, servers);
    const scope = { data, within: undefined, isCopy: false, replaced, returnsImages: true };
    const { warnings: _shown, ...services } = planServices(state, store, scope);
    const restore: Restore = {
      ...{ id: `r${context.serial()}`, attempt: state.index, phase: "downloading" },
      ...{ scope: namespace, keepMs: 86_400_000, data, ...services, ...kind },
      ...(replaced[0] && { undoes: replaced[0].id }),
    };
    return cluster.commit({ kind: "record_restore", restore, nowMs: cluster.wallMs });
  }

  #record(restore: Restore, end: { readonly hasEnded?: true } = {}): void {
    const { cluster } = this.#scenario;
    if (cluster.commit({ kind: "record_restore", restore, ...end, nowMs: cluster.wallMs })) return;
    // The daemon aborts a restore that may not stop the services.
    const [recorded = restore] = cluster.state.restores ?? [];
    this.#commit({
      kind: "record_restore",
      restore: recorded,
      hasEnded: true,
      nowMs: cluster.wallMs,
    });
  }

  #commit(command: Command): void {
    const { cluster } = this.#scenario;
    const { outcome } = preview(cluster.state, command);
    if (outcome.kind === "rejected") throw new Error(`liveness: ${outcome.message}`);
    cluster.commit(command);
  }
}
