// The data of the release simulation: what its versions have done to it, and the writes that they
// have acknowledged. It stands in for the nodes' disks, and checks what becomes of that data.

import type { DataNodes, SaveStep } from "../../src/features/backups/release-data/save-steps.ts";
import type { Abortable, NodeId } from "../../src/lib/index.ts";
import { serviceKey } from "../../src/lib/index.ts";
import { type ClusterState, statusOf } from "../../src/model/state/index.ts";
import {
  describeNewerData,
  findReleaseBeforeUpdate,
} from "../../src/model/state/restore-points/describe.ts";
import { listAtRelease, listAwaitingSave } from "../../src/model/state/restore-points/progress.ts";
import type { SimProcess } from "../gossip/process.ts";
import { isReachable, type StorageHost } from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import { describeRun, type Programs, type Run, type RunObserver } from "./programs.ts";
import { type Entry, namespace, type Project, versionOf } from "./project.ts";

type Scenario = {
  readonly context: StorageContext;
  readonly project: Project;
  readonly programs: Programs;
  readonly cluster: { readonly state: ClusterState; readonly hosts: readonly StorageHost[] };
};

type Content = {
  /** The newest version of each program that has run on it, and has migrated it. */
  readonly newest: Readonly<Partial<Record<Entry["repository"], number>>>;
  /** The serial number of its last acknowledged write. */
  readonly lastWrite: number;
};

/** Longer than every monitor period. */
const workerDelayMs = 8_000;

const empty: Content = { newest: {}, lastWrite: 0 };

export class Data implements RunObserver {
  readonly #scenario: Scenario;
  readonly #volumes = new Map<string, Content>();
  /** By the id of a restore point, a backup or a restore, and the volume. */
  readonly #copies = new Map<string, Content>();
  /** The runs that have been ready, so that a proxy sends them requests. */
  readonly #routed = new WeakSet<Run>();
  #writes = 0;

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  dataNodesFor(process: SimProcess): DataNodes {
    const { context, cluster } = this.#scenario;
    const work = async (node: NodeId, ms: number, options: Abortable) => {
      await process.clock.sleep(ms, options);
      const host = cluster.hosts.find(({ id }) => id === node);
      if (host === undefined || !isReachable(host)) throw new Error("The node is unreachable.");
      if (!context.chance(0.03)) return host;
      context.count("failed copy");
      throw new Error("The disk has failed.");
    };
    return {
      assess: async (node, places, options) => {
        await work(node, 10, options);
        const refused = places.filter(() => context.chance(0.1));
        return refused.map(({ volume }) => ({ volume, cause: "It is too large." }));
      },
      runStep: async (node, step, options) => {
        await work(node, step.step === "stage" ? context.pickOne([100, 2_000, 8_000]) : 5, options);
        if (step.step === "capture") this.#capture(step);
        return {};
      },
      backUp: async (node, volume, options) => {
        const { name } = await work(node, context.pickOne([100, 2_000]), options);
        const id = `b${context.serial()}`;
        context.count("backup");
        this.#copies.set(`${id} ${volume}`, this.#read(volume));
        return [{ volume, node: name, id }];
      },
    };
  }

  #capture({ id, places }: SaveStep): void {
    this.#scenario.context.count("restore point");
    for (const { volume } of places) this.#copies.set(`${id} ${volume}`, this.#read(volume));
  }

  onStart(run: Run): void {
    const { project, cluster } = this.#scenario;
    const repository = project.repositoryOf(run.service);
    let isFirst = false;
    for (const volume of project.volumesOf(run.service)) {
      const content = this.#read(volume);
      const newest = content.newest[repository] ?? 0;
      if (project.isDatabase(run.service) && run.tag < newest)
        this.#fail("database", `${describeRun(run)} started after version ${newest} had run`);
      if (run.tag <= newest) continue;
      isFirst = newest > 0;
      this.#volumes.set(volume, {
        ...content,
        newest: { ...content.newest, [repository]: run.tag },
      });
    }
    const service = cluster.state.services.get(serviceKey(namespace, run.service));
    const isAwaited = listAwaitingSave(cluster.state)
      .flatMap((release) => listAtRelease(cluster.state, release))
      .some((each) => each === service && versionOf(each.spec.template) === run.version);
    if (isAwaited && isFirst)
      this.#fail("restore point", `${describeRun(run)} started before its data was saved`);
    if (!project.isDatabase(run.service)) return;
    const record = cluster.state.storage?.get(`${namespace}_${run.service}`)?.locations[0]
      ?.database;
    if (record?.use?.image !== run.request.template.image)
      this.#fail(
        "restore point",
        `${describeRun(run)} started while ${record?.use?.image} was recorded`,
      );
  }

  onStop(): void {
    // A stop changes no files.
  }

  /** Sends a write to each container that gets requests, or has begun to work by itself. */
  write(): void {
    const { project, programs } = this.#scenario;
    this.#writes += 1;
    const working = [...programs.running].filter((run) => this.#works(run));
    const isServed = (volume: string) =>
      working.some(({ service }) => `${namespace}_${service}` === volume);
    for (const { service } of working.filter((run) => run.service !== "db"))
      for (const volume of project.volumesOf(service).filter(isServed))
        this.#volumes.set(volume, { ...this.#read(volume), lastWrite: this.#writes });
  }

  #works(run: Run): boolean {
    const { project, context } = this.#scenario;
    if (run.isStopping || project.migrations.includes(run.service)) return false;
    if (!run.request.template.healthCheck) return context.now - run.startedAtMs > workerDelayMs;
    const { observations, state } = run.host.daemon?.parts ?? {};
    const task = state?.get().tasks.get(run.request.taskId);
    if (task && observations && statusOf(observations.get(), task)?.health === "healthy")
      this.#routed.add(run);
    return this.#routed.has(run);
  }

  /** Puts a copy in the place of a volume, and keeps what that had under the id of the restore. */
  replace(volume: string, restore: { from: string; id: string; isAutomatic: boolean }): void {
    const { project, programs } = this.#scenario;
    const [present, copy] = [this.#read(volume), this.#copies.get(`${restore.from} ${volume}`)];
    if (copy === undefined) throw new Error(`restore point: ${restore.from} lacks ${volume}`);
    const user = programs.running
      .values()
      .find(({ service }) => project.volumesOf(service).includes(volume));
    if (user) this.#fail("restore point", `${volume} was replaced under ${describeRun(user)}`);
    if (restore.isAutomatic && copy.lastWrite !== present.lastWrite)
      this.#fail("lost write", `a write to ${volume} was set aside without a user's word`);
    this.#copies.set(`${restore.id} ${volume}`, present);
    this.#volumes.set(volume, copy);
  }

  /** Describes a container that runs on the data of a later version, if users are not told so. */
  findUnreported(): string | undefined {
    const { project, programs, cluster } = this.#scenario;
    const { state } = cluster;
    for (const run of programs.running) {
      const repository = project.repositoryOf(run.service);
      const volume = project
        .volumesOf(run.service)
        .find((each) => (this.#read(each).newest[repository] ?? 0) > run.tag);
      const service = state.services.get(serviceKey(namespace, run.service));
      if (volume === undefined || service === undefined) continue;
      const target = findReleaseBeforeUpdate(state, service);
      if (target === undefined || describeNewerData(state, namespace, target) === undefined)
        return `unreported: ${describeRun(run)} runs on ${volume}, which a later version has migrated`;
    }
    return undefined;
  }

  #read(volume: string): Content {
    return this.#volumes.get(volume) ?? empty;
  }

  #fail(section: string, text: string): void {
    this.#scenario.context.time.reportViolation(`${section}: ${text}`);
  }
}
