// Overlapping, interrupted and undone restores of a project, among deploys, backups and stops. The
// state machine, the scheduler and the planning are real. The data is only the version of its schema.

import {
  replanServices,
  requireCurrentPlan,
} from "../../src/features/backups/restore-plan/services.ts";
import { serviceKey } from "../../src/lib/index.ts";
import { isHalted } from "../../src/model/spec/service-queries.ts";
import { isBeingBroughtBack, isSurplus } from "../../src/model/state/backups/replaced-data.ts";
import type { Restore, RestorePhase } from "../../src/model/state/backups/restore-record.ts";
import { findRestoreOfData } from "../../src/model/state/backups/restores.ts";
import { decodeCommand, encodeCommand } from "../../src/model/state/fsm/command-codec.ts";
import { type Command, preview } from "../../src/model/state/index.ts";
import { listSpecsToSave } from "../../src/model/state/releases/saved-specs.ts";
import { parseValid } from "../../test/compose/parse.ts";
import { FakeCluster } from "../../test/scheduler/fake-cluster.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { Disk } from "./disk.ts";
import { check, Oracle } from "./oracle.ts";
import { databaseVolume, db, planRestore } from "./plans.ts";
import { runUpgradeWorld } from "./upgrade-world.ts";

const migration = serviceKey("shop", "web-pre-start-1");
const steps = 250;

/** Yields wherever time can pass, or its process can end. */
type RestoreCommand = Generator<void, void>;

class RestoreWorld {
  readonly #context: StorageContext;
  readonly #cluster: FakeCluster;
  readonly #commands = new Set<RestoreCommand>();
  readonly #finishedRuns = new Set<number>();
  readonly #backupAtMs: number;
  #version = 0;
  readonly #disk = new Disk();
  /** The ids of the plans that a user has seen. */
  readonly #confirmed = new Set<string>();
  readonly #oracle = new Oracle(this.#disk);
  /** The services that users want stopped. */
  #stopped = new Set<string>();

  constructor(options: StorageRunOptions) {
    this.#context = new StorageContext(options);
    this.#cluster = new FakeCluster(["n1"], {
      seed: options.seed,
      behaviourOf: (_image, task) => (task.run === undefined ? "serves" : "completes"),
    });
    this.#deploy();
    this.#pass(60_000);
    this.#backupAtMs = this.#cluster.now;
  }

  run() {
    const context = this.#context;
    for (let step = 0; step < steps; step += 1) {
      if (context.chance(0.08)) this.#deploy();
      if (context.chance(0.1)) this.#steer();
      if (context.chance(0.08)) this.#commands.add(this.#restore());
      if (context.chance(0.02)) this.#commands.add(this.#abort());
      if (context.chance(0.1)) this.#oracle.checkBackups(this.#cluster.state);
      if (context.chance(0.3)) this.#expire();
      const command = context.pick([...this.#commands]);
      if (command && (context.chance(0.04) || command.next().done)) this.#commands.delete(command);
      this.#pass(context.pickOne([0, 500, 3_000]));
    }
    if (this.#isBegun) for (const _ of this.#restore()) this.#pass(3_000);
    this.#pass(120_000);
    check(!this.#isBegun, "finish: a command that nothing disturbs has not ended the restore");
    const needed = this.#versionOf(this.#cluster.state.services.get(migration)?.revision);
    const { schema } = this.#disk.liveOf(databaseVolume);
    check(schema === needed, `schema: version ${needed} runs on schema ${schema}`);
    return context.counts;
  }

  get #record(): Restore | undefined {
    return this.#cluster.state.restores?.[0];
  }

  get #isBegun(): boolean {
    return (this.#record?.phase ?? "downloading") !== "downloading";
  }

  #versionOf(revision = 0): number {
    const template = this.#cluster.state.services.get(migration)?.templates.get(revision);
    return Number(template?.image.split(":")[1]);
  }

  /** Each version brings a new client. */
  #deploy(): void {
    const version = this.#version + 1;
    const workers = Array.from({ length: version }, (_, i) => `  worker${i}: {image: worker}`);
    const { services: specs } = parseValid(`name: shop
services:
  db: {image: postgres, volumes: ["data:/var/lib/postgresql/data"]}
  web: {image: "web:${version}", depends_on: [db], pre_start: [{command: migrate}]}
  files: {image: files, volumes: ["uploads:/uploads"], networks: [apart]}
${workers.join("\n")}
networks: {apart: {}}
volumes: {data: {}, uploads: {}}`);
    if (!this.#commit({ kind: "put_services", specs, nowMs: this.#cluster.now })) {
      check(this.#isBegun, "holds: a deploy is refused although no restore has begun");
      return;
    }
    this.#version = version;
    this.#stopped = new Set();
    if (this.#record) this.#context.count("deploys during a download");
  }

  #steer(): void {
    const name = "worker0";
    const action = this.#context.pickOne(["stop", "start"]);
    const service = serviceKey("shop", name);
    if (!this.#commit({ kind: "steer_service", service, action, nowMs: this.#cluster.now })) return;
    if (action === "stop") this.#stopped.add(name);
    else this.#stopped.delete(name);
  }

  /** Follows `RestoreRun` and the API's handlers. */
  *#restore(): RestoreCommand {
    const earlier = this.#record;
    const isContinued = earlier !== undefined && this.#isBegun;
    const own = isContinued
      ? { ...earlier, attempt: earlier.attempt + 1 }
      : planRestore(this.#context, this.#cluster.state, this.#backupAtMs);
    if (!isContinued) this.#confirmed.add(own.id);
    if (earlier && !isContinued && !(yield* this.#propose(earlier, { hasEnded: true }))) return;
    if (!(yield* this.#propose(own, isContinued ? { isTakeover: true } : {}))) return;
    if (isContinued) this.#context.count("restores taken over");
    const isOwn = () => this.#record?.attempt === own.attempt && this.#record.id === own.id;
    if (this.#record?.isReverted) return yield* this.#revert(isOwn);
    if (this.#record?.phase !== "ending") {
      if (!(yield* this.#stop(isOwn, "replacing"))) return;
      for (const data of own.data) {
        yield;
        if (!isOwn()) return;
        check(this.#confirmed.has(own.id), "confirmed: files are replaced without a plan");
        const isFound = this.#disk.replace(own, data, { schema: 1 });
        check(isFound, "kept: an undo has stopped the services, and its files are gone");
      }
      for (const phase of ["replacing", "starting"] as const)
        if (!(yield* this.#advance(isOwn, phase))) return;
      while (isOwn() && this.#cluster.serving(db).length === 0) yield;
      if (!(yield* this.#advance(isOwn, "migrating"))) return;
      for (const { key } of this.#record?.migrations ?? []) {
        this.#commit({ kind: "trigger_job", service: key, nowMs: this.#cluster.now });
        const findRun = () => this.#cluster.state.services.get(key)?.runs?.at(-1);
        while (isOwn() && findRun()?.state === "active") yield;
      }
    }
    if (!(yield* this.#advance(isOwn, "ending"))) return;
    if (this.#record && (yield* this.#propose(this.#record, { hasEnded: true })))
      this.#context.count(own.undoes === undefined ? "restores finished" : "restores undone");
  }

  *#abort(): RestoreCommand {
    const earlier = this.#record;
    if (earlier === undefined || !this.#isBegun) return;
    const attempt = earlier.attempt + 1;
    if (!(yield* this.#propose({ ...earlier, attempt }, { isTakeover: true }))) return;
    yield* this.#revert(() => this.#record?.attempt === attempt && this.#record.id === earlier.id);
  }

  *#revert(isOwn: () => boolean): RestoreCommand {
    const restore = this.#record;
    if (restore === undefined || (restore.phase === "ending" && !restore.isReverted)) return;
    if (restore.phase !== "ending") {
      if (!(yield* this.#stop(isOwn, "reverting"))) return;
      for (const data of restore.data) {
        yield;
        if (!isOwn()) return;
        this.#disk.revert(restore, data);
      }
    }
    if (!(yield* this.#advance(isOwn, "ending"))) return;
    for (const { volume } of restore.data) this.#disk.discard({ id: restore.id, volume });
    if (this.#record && (yield* this.#propose(this.#record, { hasEnded: true })))
      this.#context.count("restores aborted");
  }

  *#stop(isOwn: () => boolean, phase: RestorePhase): Generator<void, boolean> {
    if (!(yield* this.#advance(isOwn, phase))) return false;
    const isRunning = ({ key }: { key: typeof db }) => this.#cluster.running(key).length > 0;
    const { databases = [], clients = [], data = [] } = this.#record ?? {};
    while (isOwn() && [...databases, ...clients].some(isRunning)) yield;
    const isInUse = data.some(({ service: key = db }) => isRunning({ key }));
    check(!(isOwn() && isInUse), "clients: files change under a running service");
    return isOwn();
  }

  /** Follows `ReplacedDataExpiry`. */
  #expire(): void {
    const { state, now } = this.#cluster;
    for (const replaced of state.replacedData ?? []) {
      const isEarly = isSurplus(state, replaced);
      if ((replaced.untilMs > now && !isEarly) || isBeingBroughtBack(state, replaced)) continue;
      const files = this.#disk.keptOf(replaced);
      if (isEarly && files) this.#oracle.release(files);
      this.#disk.discard(replaced);
      const { id, volume, node } = replaced;
      this.#commit({ kind: "drop_replaced_data", id, volume, node, isDeleted: true });
      this.#context.count("replaced data deleted");
    }
  }

  *#advance(isOwn: () => boolean, phase: RestorePhase): Generator<void, boolean> {
    const { state } = this.#cluster;
    const before = this.#record;
    if (before === undefined || !isOwn()) return false;
    if (!this.#isBegun) requireCurrentPlan(state, before);
    const replans = phase === "replacing" || phase === "migrating";
    const restore = replans ? replanServices(state, before, undefined) : before;
    return yield* this.#propose({
      ...restore,
      phase,
      ...(phase === "reverting" && { isReverted: true }),
    });
  }

  /** Other commands may be committed between the reading of the state and this one. */
  *#propose(
    restore: Restore,
    flags: { hasEnded?: true; isTakeover?: true } = {},
  ): Generator<void, boolean> {
    yield;
    const wasBegun = this.#isBegun;
    const nowMs = this.#cluster.now;
    const isAccepted = this.#commit({ kind: "record_restore", restore, ...flags, nowMs });
    const hasGoneBack = isAccepted && wasBegun && restore.phase === "downloading";
    check(!hasGoneBack, "begun: a restore that has stopped services is treated as a download");
    return isAccepted;
  }

  #commit(command: Command): boolean {
    const decoded = decodeCommand(encodeCommand(command)) as Command;
    const { state, outcome } = preview(this.#cluster.state, decoded);
    const phase = command.kind === "record_restore" ? command.restore.phase : "";
    this.#context.trace.line(() => `${command.kind} ${phase}: ${outcome.kind}`);
    this.#cluster.state = state;
    this.#oracle.checkReplacedData(state, this.#cluster.now);
    return outcome.kind !== "rejected";
  }

  #pass(ms: number): void {
    this.#cluster.run(ms, () => this.#runMigrations(), 500);
    const { state } = this.#cluster;
    const isAsWanted = ({
      name,
      isStopped = false,
    }: {
      name: string;
      isStopped?: boolean | undefined;
    }) => isStopped === this.#stopped.has(name);
    const specs = [...state.services.values()].map(({ spec }) => spec);
    check(
      listSpecsToSave(state).specs.every(isAsWanted),
      "stops: a backup has other stops than the users'",
    );
    if (!this.#isBegun)
      check(specs.every(isAsWanted), "stops: the services have other stops than the users'");
    if (this.#record?.phase !== "starting" || !findRestoreOfData(state, databaseVolume)) return;
    const running = specs.filter(
      (spec) => /^(?:web|worker\d+)$/.test(spec.name) && !isHalted(spec),
    );
    check(running.length === 0, `clients: ${running[0]?.name} runs while the database is restored`);
  }

  #runMigrations(): void {
    for (const run of this.#cluster.state.services.get(migration)?.runs ?? []) {
      if (run.state !== "succeeded" || this.#finishedRuns.has(run.number)) continue;
      this.#finishedRuns.add(run.number);
      this.#disk.liveOf(databaseVolume).schema = this.#versionOf(run.revision);
    }
  }
}

/** @throws if an invariant is violated. */
export async function runRestoreWorld(options: StorageRunOptions) {
  return { ...new RestoreWorld(options).run(), ...(await runUpgradeWorld(options)) };
}
