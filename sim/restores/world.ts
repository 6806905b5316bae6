// Overlapping and interrupted restores of one database, among deploys and stops. The state machine,
// the scheduler and the planning are real. The data is only the version of its schema.

import { findStore } from "../../src/features/backups/restore-plan/members.ts";
import {
  planServices,
  replanServices,
  requireCurrentPlan,
} from "../../src/features/backups/restore-plan/services.ts";
import { assert, serviceKey } from "../../src/lib/index.ts";
import { locationsOfData } from "../../src/model/state/backups/data-locations.ts";
import type { Restore, RestorePhase } from "../../src/model/state/backups/restore-record.ts";
import { decodeCommand, encodeCommand } from "../../src/model/state/fsm/command-codec.ts";
import { type Command, preview } from "../../src/model/state/index.ts";
import { isHalted } from "../../src/model/state/releases/release.ts";
import { listSpecsToSave } from "../../src/model/state/releases/saved-specs.ts";
import { parseValid } from "../../test/compose/parse.ts";
import { FakeCluster } from "../../test/scheduler/fake-cluster.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";

const volume = "shop_data";
const db = serviceKey("shop", "db");
const migration = serviceKey("shop", "web-pre-start-1");
const steps = 150;

/** Yields wherever time can pass, or its process can end. */
type RestoreCommand = Generator<void, void>;

class RestoreWorld {
  readonly #context: StorageContext;
  readonly #cluster: FakeCluster;
  readonly #commands = new Set<RestoreCommand>();
  readonly #finishedRuns = new Set<number>();
  readonly #backupAtMs: number;
  #version = 0;
  #schema = 0;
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
      const command = context.pick([...this.#commands]);
      if (command && (context.chance(0.04) || command.next().done)) this.#commands.delete(command);
      this.#pass(context.pickOne([0, 500, 3_000]));
    }
    if (this.#isBegun) for (const _ of this.#restore()) this.#pass(3_000);
    this.#pass(120_000);
    check(!this.#isBegun, "finish: a command that nothing disturbs has not ended the restore");
    const needed = this.#versionOf(this.#cluster.state.services.get(migration)?.revision);
    check(this.#schema === needed, `schema: version ${needed} runs on schema ${this.#schema}`);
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
${workers.join("\n")}
volumes: {data: {}}`);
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
    const own = isContinued ? { ...earlier, attempt: earlier.attempt + 1 } : this.#plan();
    if (earlier && !isContinued && !(yield* this.#propose(earlier, true))) return;
    if (!(yield* this.#propose(own))) return;
    if (isContinued) this.#context.count("restores taken over");
    const isOwn = () => this.#record?.attempt === own.attempt && this.#record.id === own.id;
    if (own.phase !== "ending") {
      if (!(yield* this.#advance(isOwn, "replacing"))) return;
      while (isOwn() && this.#cluster.running(db).length > 0) yield;
      if (!isOwn()) return;
      this.#replaceFiles();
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
    if (this.#record && (yield* this.#propose(this.#record, true)))
      this.#context.count("restores finished");
  }

  #plan(): Restore {
    const { state } = this.#cluster;
    const [location] = locationsOfData(state, volume);
    const store = findStore(state, { volume, location, backup: undefined, isAlone: false });
    assert(store, "the volume has a database");
    const backup = { source: volume, id: "1", atMs: this.#backupAtMs };
    const data = [{ volume, node: "n1", service: db, slot: 1, hadData: true, ...backup } as const];
    const scope = { data, within: undefined, isCopy: false };
    const { warnings: _warnings, ...services } = planServices(state, store, scope);
    const id = String(this.#context.serial());
    const common = { id, attempt: state.index, author: id, isServer: true } as const;
    return { ...common, phase: "downloading", data, ...services };
  }

  *#advance(isOwn: () => boolean, phase: RestorePhase): Generator<void, boolean> {
    const { state } = this.#cluster;
    const before = this.#record;
    if (before === undefined || !isOwn()) return false;
    if (!this.#isBegun) requireCurrentPlan(state, before);
    const replans = phase === "replacing" || phase === "migrating";
    const restore = replans ? replanServices(state, before, undefined) : before;
    return yield* this.#propose({ ...restore, phase });
  }

  /** Other commands may be committed between the reading of the state and this one. */
  *#propose(restore: Restore, hasEnded?: true): Generator<void, boolean> {
    yield;
    const wasBegun = this.#isBegun;
    const nowMs = this.#cluster.now;
    const isAccepted = this.#commit({ kind: "record_restore", restore, hasEnded, nowMs });
    const hasGoneBack = isAccepted && wasBegun && restore.phase === "downloading";
    check(!hasGoneBack, "begun: a restore that has stopped services is treated as a download");
    return isAccepted;
  }

  #replaceFiles(): void {
    this.#schema = 1;
    this.#context.trace.line(() => "FILES REPLACED");
  }

  #commit(command: Command): boolean {
    const decoded = decodeCommand(encodeCommand(command)) as Command;
    const { state, outcome } = preview(this.#cluster.state, decoded);
    const phase = command.kind === "record_restore" ? command.restore.phase : "";
    this.#context.trace.line(() => `${command.kind} ${phase}: ${outcome.kind}`);
    this.#cluster.state = state;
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
    if (this.#record?.phase !== "starting") return;
    const running = specs.filter(
      (spec) => /^(?:web|worker\d+)$/.test(spec.name) && !isHalted(spec),
    );
    check(running.length === 0, `clients: ${running[0]?.name} runs while the database is restored`);
  }

  #runMigrations(): void {
    for (const run of this.#cluster.state.services.get(migration)?.runs ?? []) {
      if (run.state !== "succeeded" || this.#finishedRuns.has(run.number)) continue;
      this.#finishedRuns.add(run.number);
      this.#schema = this.#versionOf(run.revision);
    }
  }
}

function check(condition: boolean, violation: string): void {
  if (!condition) throw new Error(violation);
}

/** @throws if an invariant is violated. */
export async function runRestoreWorld(options: StorageRunOptions) {
  return new RestoreWorld(options).run();
}
