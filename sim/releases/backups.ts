// Stands in for the backups before updates of a database, and checks each start against them.

import type { Copy } from "../../src/features/backups/restore-points.ts";
import type { Abortable } from "../../src/lib/index.ts";
import { restorePointsOf } from "../../src/model/state/databases/database-record.ts";
import type { DueRestorePoint } from "../../src/model/state/databases/restore-points.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import type { SimProcess } from "../gossip/process.ts";
import type { StorageContext } from "../storage/context.ts";
import { describeRun, type Programs, type Run, type RunObserver } from "./programs.ts";
import { namespace, type Project, tagOf } from "./project.ts";

type Scenario = {
  readonly context: StorageContext;
  readonly project: Project;
  readonly programs: Programs;
  readonly cluster: { readonly state: ClusterState };
};

export class Backups implements RunObserver {
  readonly #scenario: Scenario;
  /** The volumes of which a backup has ended, with or without success. */
  readonly #attempted = new Set<string>();
  /** By id, the newest version that had run on the files when the backup ended. */
  readonly #versions = new Map<string, number>();

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  async take({ clock }: SimProcess, { name }: DueRestorePoint, options: Abortable): Promise<Copy> {
    const { context } = this.#scenario;
    const atMs = clock.now();
    await clock.sleep(context.pickOne([100, 2_000, 8_000]), options);
    this.#attempted.add(name);
    const fails = context.chance(0.25);
    context.count(fails ? "failed backup" : "backup");
    context.trace.line(() => `the backup of ${name} ${fails ? "FAILS" : "succeeds"}`);
    if (fails) throw new Error("The repository is unreachable.");
    const id = `b${context.serial()}`;
    this.#versions.set(id, this.#findNewestVersion(name));
    return { id, atMs, [Symbol.dispose]: () => undefined };
  }

  onStart(run: Run): void {
    const { project, cluster } = this.#scenario;
    if (!project.isDatabase(run.service)) return;
    const volume = `${namespace}_${run.service}`;
    const newest = this.#findNewestVersion(volume);
    if (newest > 0 && run.tag > newest && !this.#attempted.has(volume))
      this.#fail(`${describeRun(run)} started before any backup of its data had ended`);
    const record = cluster.state.storage?.get(volume)?.locations[0]?.database;
    if (record?.use?.image !== run.request.template.image)
      this.#fail(`${describeRun(run)} started while ${record?.use?.image} was recorded`);
    for (const point of restorePointsOf(record)) {
      if ((this.#versions.get(point.id) ?? Infinity) > tagOf(point))
        this.#fail(`the backup ${point.id} of ${point.image} has files of a later version`);
    }
  }

  onStop(): void {
    // A stop changes no files.
  }

  /** 0 if none has run. */
  #findNewestVersion(volume: string): number {
    const { runs } = this.#scenario.programs;
    const own = runs.filter(({ service }) => `${namespace}_${service}` === volume);
    return Math.max(0, ...own.map(({ tag }) => tag));
  }

  #fail(text: string): void {
    this.#scenario.context.time.reportViolation(`restore point: ${text}`);
  }
}
