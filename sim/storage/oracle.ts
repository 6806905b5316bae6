// Checks the storage invariants against the actual contents of the simulated disks.

import type { ContainerRequest } from "../../src/agent/runtime/index.ts";
import { splitStorageNotices } from "../../src/features/services/split-storage.ts";
import { assert, type NodeId } from "../../src/lib/index.ts";
import type { MountSpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { claimsOfTask } from "../../src/model/state/claims/claim-mounts.ts";
import { volumesWithSource } from "../../src/model/state/claims/claims.ts";
import {
  type ClusterState,
  type Command,
  clusterVersionOf,
  noObservations,
  slotCount,
  type Task,
  tasksOf,
} from "../../src/model/state/index.ts";
import { objectsWithUid } from "../../src/model/state/objects/stored-object.ts";
import { readPathsMinVersion } from "../../src/model/state/volumes/read-paths.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import {
  type ClusterObserver,
  isReachable,
  type StorageCluster,
  type StorageHost,
} from "./cluster.ts";
import { maxDelayMs, type StorageContext } from "./context.ts";
import { Datasets } from "./datasets.ts";
import { type Directory, describeDirectory } from "./disk.ts";
import type { Attachment } from "./engine.ts";
import { startHostWatchdog } from "./host-watchdog.ts";
import { formOf, type MountForm } from "./project.ts";

/** Storage that is claimed after the start must be known once its node was connected this long. */
const claimWithinMs = 6 * maxDelayMs;

const sharedByReplicas: readonly MountForm[] = ["volume", "synced", "path"];

const moves: readonly Command["kind"][] = ["adopt_storage", "unlock_volumes", "remove_node"];

/** An operator command in progress for a volume on a host. */
export type VolumeOperation = {
  readonly name: string;
  readonly host: StorageHost;
  /** `fill` may only delete what it has written itself, and `prune` what is in one of `copies`. */
  readonly kind: "fill" | "replace" | "remove" | "prune";
  readonly copies?: readonly Directory[];
};

/** Checks invariants 1 to 5 of docs/design/storage.md against the contents of the disks. */
export class Oracle implements ClusterObserver {
  readonly datasets = new Datasets();
  readonly operations = new Set<VolumeOperation>();
  /** By namespace: the slots that its replicas have had since it was last scaled. */
  readonly slots = new Map<string, ReadonlySet<number>>();
  readonly #context: StorageContext;
  readonly #cluster: () => StorageCluster;
  readonly #mounted = new Set<Directory>();
  /** By volume: the uid of the claim through which it was first mounted, and its reclaim policy. */
  readonly #claims = new Map<string, { readonly uid: string; readonly deletesData: boolean }>();
  /** By task and mount: the uid of the claim that the task was created for. */
  readonly #claimUids = new Map<string, string>();
  readonly #watchdogs = new Map<StorageHost, WatchdogClient>();
  /** The nodes and read-only paths whose files the cluster has had time to record. */
  readonly #readPaths = new Set<string>();
  #movedAtMs = 0;
  #upgradedAtMs = 0;
  #deployedAtMs = 0;
  /** Host paths whose sharers are on different nodes, with a warning. */
  readonly #splitPaths = new Set<string>();

  constructor(context: StorageContext, cluster: () => StorageCluster) {
    this.#context = context;
    this.#cluster = cluster;
  }

  watchdogFor(host: StorageHost): WatchdogClient {
    return this.#watchdogs.getOrInsertComputed(
      host,
      () => startHostWatchdog(this.#context, host).watchdog,
    );
  }

  onDeployed(): void {
    this.#deployedAtMs = this.#context.now;
  }

  /** Whether a host has had time to record the inodes of data that was moved or migrated to it. */
  isSteady(host: StorageHost): boolean {
    return (
      isReachable(host) &&
      !this.operations.values().some((each) => each.host === host) &&
      this.#context.now - Math.max(host.changedAtMs, this.#movedAtMs) > claimWithinMs
    );
  }

  onCommitted(
    command: Command,
    { isFromOperator, before }: { readonly isFromOperator: boolean; readonly before: ClusterState },
  ): void {
    if (command.kind === "update_tasks") this.#checkFirstPlacement(before, command.create);
    if (moves.includes(command.kind)) this.#movedAtMs = this.#context.now;
    if (command.kind === "raise_rules") this.#upgradedAtMs = this.#context.now;
    if (!isFromOperator) return;
    const diskOf = (id: NodeId | undefined) =>
      this.#cluster().hosts.find(({ name }) => id?.startsWith(name))?.engine.disk;
    if (command.kind === "mark_read_path")
      this.#readPaths.delete(`${command.nodeId}:${command.name}`);
    if (command.kind === "reset_storage")
      this.datasets.release(command.name, diskOf(command.nodes[0]));
    if (command.kind !== "adopt_storage") return;
    const disk = diskOf(command.nodeId);
    const directory = disk?.history.findLast(({ name }) => name === command.name);
    if (disk && directory) this.datasets.adopt(directory, disk, diskOf(command.from));
  }

  onMounted(attachment: Attachment): void {
    const { request, directory, mount, host } = attachment;
    this.#context.trace.line(
      () => `${host} runs ${request.name} with ${describeDirectory(directory)}`,
    );
    this.#mounted.add(directory);
    if (formOf(mount) === "required") {
      this.#checkReadPath(attachment);
      return;
    }
    if (formOf(mount) === "claim") this.#checkClaim(attachment);
    this.#checkExclusion(attachment);
    if (!this.#isDesired(request) && this.datasets.abandoned.has(directory)) return;
    this.#checkContents(attachment);
    const isKnown = this.datasets.all.has(this.#keyOf(attachment));
    if (isKnown || this.#isClaimedBeforeStart(attachment)) this.#track(attachment);
  }

  /** Invariant 4: a start that one mount rules out creates no other. */
  onPrestart({ name: host, engine: { disk } }: StorageHost, request: ContainerRequest): Disposable {
    const { mounts } = request.template;
    const isUnfit = (mount: MountSpec) => {
      if (mount.source === undefined || ["shared", "claim"].includes(formOf(mount))) return false;
      const here = disk.find(mount.source);
      if (formOf(mount) === "required") return here === undefined;
      const dataset = this.datasets.all.get(this.#keyOf({ request, mount, host }));
      if (dataset === undefined || dataset.isReleased || dataset.directory.writes.size === 0)
        return false;
      return here === undefined || !this.datasets.isHeldBy(dataset, here);
    };
    const [unfit, known] = [mounts.filter(isUnfit), disk.history.length];
    if (unfit.length > 0) this.#context.count("wait: mount does not fit");
    // A sidecar, another revision or an import may create a volume at the same time.
    const isExclusive = ({ source }: Directory) =>
      mounts.some((mount) => mount.source === source) &&
      !this.operations.values().some(({ name }) => name === source) &&
      !this.#cluster()
        .state.services.values()
        .some(
          ({ spec: { template } }) =>
            template.mounts.length !== mounts.length &&
            template.mounts.some((mount) => mount.source === source),
        );
    return {
      [Symbol.dispose]: () => {
        const [mount, created] = [unfit.find(isUnfit), disk.history.slice(known).find(isExclusive)];
        if (mount === undefined || created === undefined || !this.#isDesired(request)) return;
        this.#reportViolation(
          4,
          `${host} created ${created.name} for ${request.name}, but lacks ${mount.source}`,
        );
      },
    };
  }

  /** Invariant 5. */
  onDelete(directory: Directory): void {
    const { name, source, host, writes } = directory;
    if (this.#claims.get(name)?.deletesData && !this.isClaimed(name)) {
      this.#context.count("volume reclaimed");
      return;
    }
    const operations = [...this.operations].filter(
      (each) => [name, source].includes(each.name) && each.host.name === host,
    );
    for (const {
      kind,
      host: { engine },
    } of operations) {
      if (kind === "remove") this.datasets.release(name, engine.disk);
      if (kind === "replace") this.datasets.strand(name, engine.disk);
    }
    const allowsDeletion = ({ kind }: VolumeOperation) =>
      kind === "fill" ? !this.#mounted.has(directory) : kind !== "prune";
    if (operations.some(allowsDeletion)) return;
    const hasCopy = [
      ...this.#cluster().directories,
      ...this.datasets.imports,
      ...operations.flatMap(({ copies = [] }) => copies),
    ].some((each) => each !== directory && each.name === name && writes.isSubsetOf(each.writes));
    if (hasCopy || writes.size === 0 || this.datasets.findByName(name).length === 0) return;
    this.#reportViolation(5, `the only copy of ${describeDirectory(directory)} was deleted`);
  }

  /** Begins to track storage that the cluster has had time to claim, and the slots in use. */
  tick(): void {
    const { now } = this.#context;
    const { hosts, state } = this.#cluster();
    const settled = hosts
      .filter(isReachable)
      .flatMap(({ engine, changedAtMs }) =>
        engine.running.filter(
          ({ request, startedAtMs }) =>
            now - Math.max(startedAtMs, changedAtMs) > claimWithinMs && this.#isDesired(request),
        ),
      );
    for (const each of settled) if (formOf(each.mount) === "required") this.#trackReadPath(each);
    const steady = settled.filter(({ mount }) => formOf(mount) !== "required");
    for (const each of steady) if (!this.datasets.all.has(this.#keyOf(each))) this.#track(each);
    if (now - this.#deployedAtMs < claimWithinMs) return;
    for (const [key, { spec }] of state.services) {
      if (spec.mode.kind !== "replicated" || this.slots.has(spec.namespace)) continue;
      // An orphan that has made way has no replicas, which says nothing about the data.
      if (spec.awaitsRemoval) continue;
      const tasks = [...state.tasks.values()].filter(
        (task) => task.service === key && task.desired === "running",
      );
      const slots = new Set(tasks.map(({ slot }) => slot));
      const isSteady = tasks.every(({ id }) => steady.some(({ request }) => request.taskId === id));
      if (isSteady && slots.size === spec.mode.replicas) this.slots.set(spec.namespace, slots);
    }
  }

  /** Whether the claim that a volume was mounted through still exists. */
  isClaimed(volume: string): boolean {
    return objectsWithUid(this.#cluster().state, this.#claims.get(volume)?.uid ?? "").size > 0;
  }

  #trackReadPath(attachment: Attachment): void {
    const { directory } = attachment;
    const isRecorded =
      clusterVersionOf(this.#cluster().state) >= readPathsMinVersion &&
      this.#context.now - this.#upgradedAtMs > claimWithinMs;
    if (isRecorded && !directory.isDeleted && directory.writes.size > 0)
      this.#readPaths.add(this.#readKeyOf(attachment));
  }

  /** Invariant 1: no reader starts on an empty directory in place of one that had files. */
  #checkReadPath(attachment: Attachment): void {
    const { request, directory } = attachment;
    if (directory.writes.size === 0 && this.#readPaths.has(this.#readKeyOf(attachment)))
      this.#reportViolation(1, `${request.name} reads ${directory.name}, which has lost its files`);
  }

  #readKeyOf({ request, directory }: Attachment): string {
    return `${this.#taskOf(request).nodeId}:${directory.source}`;
  }

  /** Invariant 1: no claim gets the data of an earlier one. */
  #checkClaim(attachment: Attachment): void {
    const { request, directory } = attachment;
    const claim = {
      uid: this.#keyOf(attachment),
      deletesData: "RECLAIM" in request.template.environment,
    };
    if (this.#claims.getOrInsert(directory.name, claim).uid !== claim.uid)
      this.#reportViolation(1, `${request.name} gets ${directory.name}, which another claim had`);
  }

  /** A task of a removed service no longer knows its claims, but still holds them. */
  #claimUidOf(request: ContainerRequest, { source = "", target }: MountSpec): string {
    return this.#claimUids.getOrInsertComputed(`${request.taskId}${target}`, () => {
      const { state } = this.#cluster();
      const own = claimsOfTask(state, this.#taskOf(request)).find(
        ({ mount }) => mount.target === target,
      );
      return (
        (
          own?.claim ??
          volumesWithSource(state, source)[0]?.record.claim ??
          this.#claims.get(source)
        )?.uid ?? source
      );
    });
  }

  /** Invariants 1 and 2. */
  #checkContents(attachment: Attachment): void {
    const { request, directory } = attachment;
    const start = `${request.name} starts with ${describeDirectory(directory)}`;
    const { service, slot } = this.#taskOf(request);
    const [namespace = ""] = service.split("/");
    const slots = this.slots.get(namespace);
    const isReleased = this.datasets.findByName(directory.name).some((each) => each.isReleased);
    if (isReleased || formOf(attachment.mount) === "claim") this.slots.delete(namespace);
    else if (slots?.has(slot) === false && this.#isDesired(request)) {
      this.#reportViolation(1, `${start}, but the current data is that of slots ${[...slots]}`);
    }
    const key = this.#keyOf(attachment);
    const sharer = this.#running().find(
      (each) =>
        this.#keyOf(each) === key &&
        each.directory !== directory &&
        roleOf(each) !== roleOf(attachment) &&
        this.#isDesired(each.request) &&
        !this.#isReplaced(each.request),
    );
    if (sharer !== undefined && this.#isDesired(request) && !this.#acceptsSplit(directory)) {
      this.#reportViolation(
        2,
        `${start}, while ${sharer.request.name} has ${describeDirectory(sharer.directory)}`,
      );
    }
    if (sharedByReplicas.includes(formOf(attachment.mount))) this.#checkReplicas(attachment, start);
    const dataset = this.datasets.all.get(key);
    if (dataset === undefined || this.datasets.mayStartOn(dataset, directory)) return;
    const isSplit =
      dataset.role !== undefined &&
      dataset.role !== roleOf(attachment) &&
      !dataset.isStranded &&
      !dataset.directory.isDeleted;
    this.#reportViolation(
      isSplit ? 2 : 1,
      `${start} in place of ${describeDirectory(dataset.directory)}`,
    );
  }

  /** Invariant 2: no warning excuses a split of replicas that have no data anywhere yet. */
  #checkFirstPlacement(before: ClusterState, created: readonly Task[]): void {
    const exists = ({ source = "" }: MountSpec) =>
      before.storage?.get(source)?.locations.length ||
      this.#cluster().hosts.some(({ engine }) => engine.disk.find(source) !== undefined);
    for (const [service, tasks] of Map.groupBy(created, (task) => task.service)) {
      const spec = before.services.get(service)?.spec;
      if (spec?.mode.kind !== "replicated" || tasksOf(before, service).length > 0) continue;
      const { mounts } = spec.template;
      const shared = mounts.find((mount) => sharedByReplicas.includes(formOf(mount)));
      if (shared === undefined || mounts.some(exists)) continue;
      if (new Set(tasks.map(({ nodeId }) => nodeId)).size > 1)
        this.#reportViolation(2, `the first replicas of ${service} split ${shared.source}`);
    }
  }

  /** Invariant 2: the replicas of a service share their data, unless `up` warns of a split. */
  #checkReplicas({ request, directory, mount }: Attachment, start: string): void {
    const { service } = this.#taskOf(request);
    const spec = this.#cluster().state.services.get(service)?.spec;
    if (spec === undefined || !this.#isDesired(request) || slotCount(spec) === 1) return;
    const replica = this.#running().find(
      (each) =>
        each.directory.name === directory.name &&
        each.directory !== directory &&
        this.#taskOf(each.request).service === service &&
        this.#isDesired(each.request),
    );
    if (replica === undefined) return;
    const label = mount.delivery?.path ?? directory.name;
    if (this.#splitWarnings([spec]).some((text) => text.includes(label))) return;
    this.#reportViolation(2, `${start}, apart from ${replica.request.name}, without a warning`);
  }

  /** Sharers of a host path may be kept apart by their other mounts, if `up` warns about it. */
  #acceptsSplit({ name, volume }: Directory): boolean {
    const specs = [...this.#cluster().state.services.values()].map(({ spec }) => spec);
    if (volume || !this.#splitWarnings(specs).some((text) => text.includes(name))) return false;
    this.#context.count("split host path");
    this.#splitPaths.add(name);
    this.datasets.forget(({ directory }) => directory.name === name);
    return true;
  }

  #splitWarnings(specs: readonly ServiceSpec[]): readonly string[] {
    const { state, leader } = this.#cluster();
    return splitStorageNotices(
      { state, observations: leader?.parts.observations.get() ?? noObservations },
      specs,
      [],
    );
  }

  /** Invariant 3. */
  #checkExclusion(attachment: Attachment): void {
    const { request, mount, directory, host } = attachment;
    if (mount.readOnly || "OVERLAP" in request.template.environment) return;
    const previous = this.#running().find(
      (each) =>
        each.directory === directory &&
        roleOf(each) === roleOf(attachment) &&
        this.#keyOf(each) === this.#keyOf(attachment),
    );
    if (previous === undefined) return;
    const isFenced = formOf(mount) === "shared";
    // Without a fence, a writer on an unreachable node is not waited for.
    const isUnstable = (each: StorageHost) =>
      !isReachable(each) || this.#context.now - each.changedAtMs < claimWithinMs;
    const unstable = this.#cluster()
      .hosts.filter(isUnstable)
      .map(({ name }) => name);
    const isUnaware = unstable.includes(host) || unstable.includes(previous.host);
    if (!isFenced && previous.host !== host && isUnaware) return;
    this.#reportViolation(
      3,
      `${request.name} starts while ${previous.request.name} writes to ${directory.name}`,
    );
  }

  #track(attachment: Attachment): void {
    const { mount, directory, request } = attachment;
    // Reading a host path binds nothing.
    if (mount.kind === "bind" && mount.readOnly) return;
    const key = this.#keyOf(attachment);
    if (this.datasets.all.get(key)?.directory === directory && !this.#isDesired(request)) return;
    this.datasets.abandoned.delete(directory);
    this.datasets.all.set(key, {
      form: formOf(mount),
      directory,
      role: roleOf(attachment),
      adopted: [],
    });
  }

  #isClaimedBeforeStart({ mount }: Attachment): boolean {
    const forms: readonly MountForm[] = ["volume", "external", "synced", "shared", "path", "claim"];
    return forms.includes(formOf(mount));
  }

  #isGlobal({ template }: ContainerRequest): boolean {
    return template.environment["SHAPE"] === "global";
  }

  #keyOf({ request, mount, host }: Pick<Attachment, "request" | "mount" | "host">): string {
    if (formOf(mount) === "claim") return this.#claimUidOf(request, mount);
    const { service, slot } = this.#taskOf(request);
    const role = this.#splitPaths.has(mount.source ?? "") ? `:${roleOf({ request })}` : "";
    return `${mount.source ?? service}${role}#${this.#isGlobal(request) ? host : slot}`;
  }

  #taskOf({ taskId }: ContainerRequest): Task {
    const task = this.#cluster().tasks.get(taskId);
    assert(task !== undefined, "a container belongs to a committed task");
    return task;
  }

  #isDesired({ taskId }: ContainerRequest): boolean {
    return this.#cluster().state.tasks.get(taskId)?.desired === "running";
  }

  #isReplaced({ taskId }: ContainerRequest): boolean {
    return this.#cluster()
      .state.tasks.values()
      .some(({ replaces, desired }) => replaces === taskId && desired === "running");
  }

  #running(): readonly Attachment[] {
    return this.#cluster().hosts.flatMap(({ engine }) => engine.running);
  }

  #reportViolation(invariant: number, text: string): void {
    this.#context.time.reportViolation(`invariant ${invariant}: ${text}`);
  }
}

function roleOf({ request }: Pick<Attachment, "request">): string | undefined {
  return request.template.environment["ROLE"];
}
