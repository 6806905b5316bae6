// This node's part in the backup of a project. A volume that fails holds no other back.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { abortOnDispose, assert, messageOf } from "../../../lib/index.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { clusterVersionOf } from "../../../model/state/index.ts";
import {
  type PartCapture,
  ProjectCapture,
  type ProjectData,
} from "../../volumes/io/databases/capture-project.ts";
import { type Copier, LocalParty } from "../../volumes/io/databases/copy-paused.ts";
import type { LinkHistory } from "../../volumes/io/databases/ctime-log.ts";
import type { StoreDump } from "../../volumes/io/databases/dump-database.ts";
import {
  listWriters,
  listWritingContainers,
  runsDatabase,
} from "../../volumes/io/databases/live-data.ts";
import { runBackupCommand } from "../../volumes/io/databases/run-backup-command.ts";
import { saveRedis } from "../../volumes/io/databases/save-redis.ts";
import type { BackupCommand, BackupReply, Participant } from "../backup-protocol.ts";
import { type Batch, batchesOn } from "../batches.ts";
import { type Moment, readMoment, toOrderTags } from "../order.ts";
import { separateDumpMinVersion, toDumpLabels } from "../separate-dumps.ts";
import {
  describeFailure,
  type Prepared,
  prepare,
  reportFailure,
  type Source,
  upload,
  wasInterrupted,
  whileIntact,
} from "./back-up.ts";
import { findBlocker } from "./backup-blockers.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import type { BackupTurns } from "./backup-turns.ts";
import { BatchStops, stopsInTurn } from "./batch-stops.ts";
import { addRemedy } from "./live-read.ts";
import { PoolPins } from "./pool-pins.ts";
import { describeLiveData } from "./read-data.ts";

/** What a node keeps from one backup to the next. */
export type NodeMemory = {
  readonly turns: BackupTurns;
  /** By volume, with the id of the backup that was read through those links. */
  readonly links: Map<string, { readonly id: string; readonly byRoot: Map<string, LinkHistory> }>;
};

type Command<Step> = BackupCommand & { readonly step: Step };

type Volume = {
  readonly batch: Batch;
  readonly prepared: Prepared;
  /** Set unless its tasks are stopped, or it is in a pool. */
  readonly data: ProjectData | undefined;
  /** Aborts if its files are replaced. */
  readonly signal: AbortSignal;
  command?: BackupView["command"];
};

export class BackupPart implements Participant {
  readonly #deps: BackupDeps;
  readonly #memory: NodeMemory;
  readonly #options: Reporting;
  readonly #held = new AsyncDisposableStack();
  readonly #capture: ProjectCapture;
  #joined: Command<"join"> | undefined;
  /** Those that have not failed. */
  #volumes: readonly Volume[] = [];
  #party: LocalParty | undefined;
  readonly #pins: PoolPins;
  readonly #stops: BatchStops;
  #isInspected = false;
  #logIndex = 0;

  /** The signal must abort when the coordinator is gone. */
  constructor(deps: BackupDeps, memory: NodeMemory, options: Reporting) {
    this.#deps = deps;
    this.#memory = memory;
    this.#options = options;
    this.#pins = new PoolPins(deps);
    this.#stops = new BatchStops(deps);
    this.#capture = new ProjectCapture(deps, {
      held: this.#held,
      onStep: (step, volume) => options.report({ step, volume }),
      ...(clusterVersionOf(deps.state.get()) >= separateDumpMinVersion && {
        storeDump: (volume, read) => this.#storeDump(volume, read),
      }),
      signal: options.signal,
    });
  }

  async run(command: BackupCommand): Promise<BackupReply> {
    try {
      return (await this.#dispatch(command)) ?? {};
    } catch (error) {
      await this.#fail(this.#volumes, error);
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    // The pause and the stops end before anything that takes time.
    if (!this.#held.disposed)
      for (const each of [this.#pins, this.#stops, this.#party]) this.#held.use(each);
    return this.#held.disposeAsync();
  }

  async #dispatch(command: BackupCommand): Promise<BackupReply | undefined> {
    const options = this.#options;
    switch (command.step) {
      case "join":
        return void (await this.#join(command));
      case "prepare":
        return await this.#prepare();
      case "keep":
        if (!this.#isInspected) await this.#inspect();
        return void (await this.#capture.keepDeleted());
      case "save":
        return { runsCommand: await this.#save(), sources: await this.#inspect() };
      case "stage":
        return await this.#stage();
      case "stop":
        return void (await this.#stopAll());
      case "settle":
        return await this.#inPause((party) => party.settle(options));
      case "pause":
        return void (await this.#party?.pause(options));
      case "capture":
        return await this.#inPause((party) => party.capture(options));
      case "separate":
        return void (await this.#captureSeparately());
      case "upload":
        return void (await this.#uploadAll(command));
    }
  }

  async #join(command: Command<"join">): Promise<void> {
    const { signal, report } = this.#options;
    const onWait = (warning: string) =>
      report({ step: "waiting", volume: command.volumes[0] ?? "", warning });
    const activity = `the backup of ${command.project}`;
    this.#held.use(await this.#memory.turns.acquire(activity, { signal, onWait }));
    this.#joined = command;
  }

  async #prepare(): Promise<BackupReply> {
    const [deps, { signal, report }] = [this.#deps, this.#options];
    assert(this.#joined, "a node joins first");
    const { volumes, init } = this.#joined;
    // The turn may have taken hours. Without a quorum, each volume fails below.
    await deps.catchUp({ signal }).catch(() => signal.throwIfAborted());
    const batches = batchesOn(deps.state.get(), deps.self);
    for (const volume of volumes) {
      const batch = batches.find(({ members }) => members.some((each) => each.volume === volume));
      const member = batch?.members.find((each) => each.volume === volume);
      const blocker = batch ? findBlocker(deps, batch) : "Its data has just moved.";
      if (batch && member && blocker === undefined)
        await this.#add(batch, member, init.includes(volume));
      else {
        const warning = `Cannot back up ${volume} now. ${blocker} Try again later.`;
        report({ step: "failed", volume, warning });
      }
    }
    return { runsCommand: this.#volumes.some((volume) => this.#hasCommand(volume)) };
  }

  async #add(batch: Batch, member: VolumeBackup, init: boolean): Promise<void> {
    const [deps, options] = [this.#deps, this.#options];
    const { volume } = member;
    try {
      const prepared = await prepare(deps, batch, member, { signal: options.signal, init });
      if (batch.method !== "live") {
        this.#volumes = [
          ...this.#volumes,
          { batch, prepared, data: undefined, signal: options.signal },
        ];
        return;
      }
      const intact = whileIntact(deps, [volume], { signal: abortOnDispose(this.#held) });
      const signal = AbortSignal.any([options.signal, intact]);
      const last = this.#memory.links.get(volume);
      // If this backup fails, the next is compared with the last, and its history has a gap.
      this.#memory.links.delete(volume);
      const histories = last && last.id === prepared.parent ? last.byRoot : new Map();
      const data = { ...(await describeLiveData(deps, member, options)), histories };
      this.#volumes = [...this.#volumes, { batch, prepared, data, signal }];
    } catch (error) {
      await this.#reportFailure(batch, volume, error);
    }
  }

  /** Files that nothing writes to are consistent as they are, and have no container for a command. */
  #hasCommand({ prepared: { member } }: Volume): boolean {
    return member.spec.before !== undefined && listWriters(this.#deps, member).length > 0;
  }

  /** Returns whether the backup relies on something that was written now. */
  async #save(): Promise<boolean> {
    const [deps, { signal, report }] = [this.#deps, this.#options];
    let hasSaved = false;
    for (const each of this.#volumes) {
      const { member, volume } = each.prepared;
      const { before, acceptsLive } = member.spec;
      try {
        if (before && this.#hasCommand(each)) {
          report({ step: "dumping", volume });
          each.command = await runBackupCommand(deps, member, before, { signal });
          hasSaved ||= each.batch.method === "live";
        } else if (each.batch.method !== "stopped" && !acceptsLive) {
          hasSaved = (await saveRedis(deps, member, { signal })) || hasSaved;
        }
      } catch (error) {
        await this.#fail([each], error);
      }
    }
    return hasSaved;
  }

  /** Returns how many parts of the data change independently. */
  async #inspect(): Promise<number> {
    this.#isInspected = true;
    const live = this.#volumes.flatMap(({ data, command }) =>
      data ? { ...data, hasDump: command !== undefined } : [],
    );
    const others = this.#listPoolsInUse().length + this.#listStoppedBatches().length;
    return (await this.#capture.inspect(live)) + others;
  }

  async #stage(): Promise<BackupReply> {
    const copiers = await this.#capture.stage();
    if (copiers === undefined) return { problem: "Some data cannot be captured in a pause." };
    const pools = this.#listPoolsInUse().map(
      ([pool, members]): Copier => ({
        listContainers: (options) => listWritingContainers(this.#deps, members, options),
        settle: async () => true,
        capture: () => this.#pins.take(pool, this.#options).then(() => undefined),
      }),
    );
    this.#party = new LocalParty(this.#deps, [...copiers, ...pools]);
    return {};
  }

  async #storeDump(...[volume, read]: Parameters<StoreDump>): ReturnType<StoreDump> {
    const own = this.#volumes.find(({ prepared }) => prepared.volume === volume);
    assert(own, "only the volumes of this backup are dumped");
    const { repository, labels, earlier } = own.prepared;
    const moment = readMoment(this.#deps);
    const dumpLabels = toDumpLabels({ ...labels, ...moment }, toOrderTags(earlier, moment));
    return await repository.write(dumpLabels, read, own);
  }

  /** A copy that fails here is made again, or replaced by a dump, without the others. */
  async #inPause(step: (party: LocalParty) => Promise<string | undefined>): Promise<BackupReply> {
    assert(this.#party, "the data is staged");
    try {
      const problem = await step(this.#party);
      return problem === undefined ? {} : { problem };
    } catch (error) {
      this.#options.signal.throwIfAborted();
      return { problem: messageOf(error) };
    }
  }

  #listPoolsInUse(): readonly (readonly [string, readonly VolumeBackup[]])[] {
    const byPool = Map.groupBy(this.#volumes, ({ batch }) => batch.group);
    return [...byPool].flatMap(([pool, volumes]) => {
      const members = volumes.map(({ prepared }) => prepared.member);
      const isInUse = members.some((member) => listWriters(this.#deps, member).length > 0);
      return pool !== undefined && isInUse ? [[pool, members] as const] : [];
    });
  }

  /** The snapshots of pools keep no deleted files, so those of files are taken last. */
  async #captureSeparately(): Promise<void> {
    this.#pins.releaseAll();
    await this.#pinPools((volume) => this.#runsDatabase(volume));
    await this.#capture.captureDatabases();
  }

  async #pinPools(isWanted: (volume: Volume) => boolean): Promise<void> {
    for (const [pool, volumes] of Map.groupBy(this.#volumes, ({ batch }) => batch.group)) {
      if (pool === undefined || this.#pins.get(pool) || !volumes.some(isWanted)) continue;
      await this.#pins
        .take(pool, this.#options)
        .catch((error: unknown) => this.#fail(volumes, error));
    }
  }

  #runsDatabase({ prepared }: Volume): boolean {
    return listWriters(this.#deps, prepared.member).some((task) => runsDatabase(this.#deps, task));
  }

  #listStoppedBatches(): readonly Batch[] {
    const batches = new Set(this.#volumes.map(({ batch }) => batch));
    return [...batches].filter(({ method }) => method === "stopped");
  }

  async #stopAll(): Promise<void> {
    for (const batch of this.#listStoppedBatches())
      if (!stopsInTurn(this.#deps.state.get(), batch)) await this.#stop(batch);
    this.#logIndex = readMoment(this.#deps).logIndex;
  }

  async #stop(batch: Batch): Promise<void> {
    const own = this.#volumes.filter((volume) => volume.batch === batch);
    await this.#stops
      .stop(batch, this.#listStoppedBatches(), this.#options)
      .catch((error: unknown) => this.#fail(own, error));
  }

  async #uploadAll({ atMs, isDateSuspect, isInstant }: Command<"upload">): Promise<void> {
    const inUse = this.#listPoolsInUse().map(([pool]) => pool);
    const late = inUse.filter((pool) => !this.#pins.get(pool));
    await this.#pinPools(() => true);
    const captures = await this.#capture.finish(isInstant);
    const moment = { atMs, isDateSuspect, logIndex: this.#logIndex };
    const describe = ({ batch, prepared }: Volume): BackupView["consistency"] => {
      if (batch.method === "stopped") return this.#stops.byBatch.has(batch) ? "instant" : undefined;
      const capture = captures.get(prepared.volume);
      if (capture) return capture.isIdle ? "instant" : capture.consistency;
      if (isInstant || !inUse.includes(batch.group ?? "")) return "instant";
      return late.includes(batch.group ?? "") ? undefined : "ordered";
    };
    const uploads = this.#volumes.map((volume) => ({ volume, consistency: describe(volume) }));
    // Stopped tasks wait for their upload.
    const byBatch = Map.groupBy(uploads, ({ volume }) => volume.batch);
    for (const batch of new Set([...this.#stops.byBatch.keys(), ...byBatch.keys()])) {
      if (batch.method === "stopped" && !this.#stops.byBatch.has(batch)) await this.#stop(batch);
      await using _stop = this.#stops.byBatch.get(batch);
      for (const { volume, consistency } of byBatch.get(batch) ?? [])
        await this.#upload(volume, { ...moment, consistency }, captures);
    }
  }

  async #upload(
    each: Volume,
    time: Moment & Pick<Source, "consistency">,
    captures: ReadonlyMap<string, PartCapture>,
  ): Promise<void> {
    if (!this.#volumes.includes(each)) return;
    const { batch, prepared, data, command } = each;
    const { volume, member } = prepared;
    const capture = captures.get(volume);
    try {
      const source = {
        ...time,
        set: this.#joined?.set,
        command,
        live: data && capture && { data, capture },
        pinnedPath: await this.#pins.get(batch.group)?.pathOf(volume),
        signal: this.#stops.byBatch.get(batch)?.signal ?? each.signal,
      };
      const id = await upload(this.#deps, prepared, source, this.#options);
      if (data) this.#memory.links.set(volume, { id, byRoot: data.histories });
      this.#volumes = this.#volumes.filter((other) => other !== each);
    } catch (error) {
      await this.#fail([each], addRemedy(member, error));
    }
  }

  async #fail(volumes: readonly Volume[], error: unknown): Promise<void> {
    this.#volumes = this.#volumes.filter((volume) => !volumes.includes(volume));
    for (const { batch, prepared } of volumes)
      await this.#reportFailure(batch, prepared.volume, error);
  }

  async #reportFailure(batch: Batch, volume: string, error: unknown): Promise<void> {
    const [deps, options] = [this.#deps, this.#options];
    options.signal.throwIfAborted();
    if (!wasInterrupted(deps, batch, volume)) await reportFailure(deps, volume, error, options);
    options.report({ step: "failed", volume, warning: describeFailure(deps, volume, error) });
  }
}
