// Overlapping, interrupted and aborted upgrades of a PostgreSQL whose client writes whenever it runs.
// The state machine, the scheduler, the planning and the order of the phases are real.

import { setImmediate as settle } from "node:timers/promises";
import { runUpgradePhases } from "../../src/client/restore/upgrade-phases.ts";
import { planServices, replanServices } from "../../src/features/backups/restore-plan/services.ts";
import { chooseUpgrade } from "../../src/features/backups/restore-plan/upgrade.ts";
import { assert, serviceKey } from "../../src/lib/index.ts";
import type { Restore, RestorePhase } from "../../src/model/state/backups/restore-record.ts";
import { listBegunRestores, listHeldServices } from "../../src/model/state/backups/restores.ts";
import { decodeCommand, encodeCommand } from "../../src/model/state/fsm/command-codec.ts";
import { type Command, preview, templateOf } from "../../src/model/state/index.ts";
import { withHalt } from "../../src/model/state/releases/release.ts";
import { parseValid } from "../../test/compose/parse.ts";
import { FakeCluster } from "../../test/scheduler/fake-cluster.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { check } from "./oracle.ts";
import { db, keepMs } from "./plans.ts";

const web = serviceKey("shop", "web");
const steps = 100;
/** Ends a command that was refused or taken over. */
const superseded = new Error("superseded");

/** An empty data directory has no `major`. */
type Files = { major?: number; rows: number };

function specsOf(major: number) {
  const [database, client] = parseValid(`name: shop
services:
  db: {image: "postgres:${major}", volumes: ["data:/var/lib/postgresql${major < 18 ? "/data" : ""}"]}
  web: {image: web}
volumes: {data: {}}`).services;
  assert(database && client, "the file has two services");
  return { database, client };
}

class UpgradeWorld {
  readonly #context: StorageContext;
  readonly #cluster: FakeCluster;
  /** Each lets one command go on. */
  readonly #waiting = new Set<() => void>();
  readonly #failures: unknown[] = [];
  #live: Files = { rows: 0 };
  /** Both by the id of the upgrade. */
  readonly #kept = new Map<string, Files>();
  readonly #dumps = new Map<string, number>();
  #acknowledged = 0;
  /** The version of the last upgrade that has succeeded. */
  #major = 16;

  constructor(options: StorageRunOptions) {
    this.#context = new StorageContext(options);
    this.#cluster = new FakeCluster(["n1"], { seed: options.seed });
    const specs = Object.values(specsOf(this.#major));
    this.#commit({ kind: "put_services", specs, nowMs: this.#cluster.now });
    this.#cluster.run(30_000);
  }

  async run() {
    const context = this.#context;
    for (let step = 0; step < steps; step += 1) {
      if (context.chance(this.#waiting.size === 0 ? 0.3 : 0.02)) this.#start(this.#upgrade());
      if (context.chance(0.015)) this.#start(this.#abort());
      if (context.chance(0.1)) this.#interfere();
      await this.#step(context.chance(0.02));
    }
    this.#waiting.clear();
    if (this.#begun) this.#start(this.#upgrade());
    for (let step = 0; step < steps && this.#waiting.size > 0; step += 1) await this.#step(false);
    check(!this.#begun, "finish: a command that nothing disturbs has not ended the upgrade");
    return context.counts;
  }

  get #begun(): Restore | undefined {
    return listBegunRestores(this.#cluster.state)[0];
  }

  #start(command: Promise<void>): void {
    command.catch((error: unknown) => error === superseded || this.#failures.push(error));
  }

  async #step(isKill: boolean): Promise<void> {
    const resume = this.#context.pick([...this.#waiting]);
    if (resume) this.#waiting.delete(resume);
    if (!isKill) resume?.();
    await settle();
    if (this.#failures.length > 0) throw this.#failures[0];
    this.#cluster.run(this.#context.pickOne([500, 3_000]), () => this.#runServices(), 500);
  }

  #runServices(): void {
    const cluster = this.#cluster;
    for (const task of cluster.running(db)) {
      const major = Number(templateOf(cluster.state, task)?.image.split(":")[1]);
      this.#live.major ??= major;
      check(major === this.#live.major, `version: ${major} runs on files of ${this.#live.major}`);
    }
    if (cluster.serving(db).length > 0 && cluster.serving(web).length > 0) {
      this.#live.rows += 1;
      this.#acknowledged += 1;
    }
    if (this.#begun) return;
    check(this.#live.rows === this.#acknowledged, "rows: an acknowledged write is lost");
    check(this.#live.major === this.#major, `version: the files are of ${this.#live.major}`);
  }

  /** Someone deploys the old version again, or starts the client. */
  #interfere(): void {
    const nowMs = this.#cluster.now;
    if (this.#context.chance(0.5)) {
      this.#commit({ kind: "steer_service", service: web, action: "start", nowMs });
      return;
    }
    const isStopped = this.#cluster.state.services.get(db)?.spec.isStopped === true;
    const specs = [withHalt(specsOf(this.#major).database, isStopped)];
    this.#commit({ kind: "put_services", specs, nowMs });
  }

  async #upgrade(): Promise<void> {
    const { database } = specsOf(this.#major + 1);
    const own = await this.#propose(...this.#chooseRecord());
    if (own.isReverted) return await this.#revert(own);
    if (own.phase !== "ending")
      await runUpgradePhases(own.phase, {
        enter: (phase) => this.#enter(own, phase),
        runStep: (step) => this.#runStep(own, step),
        keepPools: async () => undefined,
        deploy: async () => {
          // This request does not carry the attempt.
          await this.#pause();
          const specs = [{ ...database, isStopped: true } as const];
          const release = { restore: own.id };
          this.#commit({ kind: "put_services", specs, release, nowMs: this.#cluster.now });
        },
        awaitDatabases: () => this.#runStep(own, "probe"),
      });
    await this.#end(own);
  }

  #chooseRecord(): [Restore, { isTakeover?: true }] {
    const { state, now } = this.#cluster;
    const [earlier] = state.restores ?? [];
    if (earlier) return [{ ...earlier, attempt: earlier.attempt + 1 }, { isTakeover: true }];
    const chosen = chooseUpgrade(state, specsOf(this.#major + 1).database);
    assert(chosen, "the version is a later one");
    const { store, volume, dump, revision, upgrade } = chosen;
    const id = String(this.#context.serial());
    const origin = { source: volume, id, atMs: now, hadData: true } as const;
    const data = [{ ...origin, volume, node: "n1", service: db, slot: 1, dump }];
    const { clients } = planServices(state, store, { data, within: undefined, isCopy: false });
    const services = { databases: [{ key: db, revision }], clients, migrations: [] };
    const plan = { id, attempt: state.index, isServer: true, keepMs, upgrade, data } as const;
    return [{ ...plan, ...services, phase: "downloading" }, {}];
  }

  async #runStep(own: Restore, step: string): Promise<void> {
    do await this.#pause(own);
    while (step === "probe" && this.#cluster.serving(db).length === 0);
    if (step === "dump") this.#dumps.set(own.id, this.#live.rows);
    if (step === "load") this.#live.rows += this.#dumps.get(own.id) ?? 0;
    if (step !== "replace") return;
    this.#kept.getOrInsert(own.id, this.#live);
    this.#live = { rows: 0 };
  }

  async #abort(): Promise<void> {
    if (this.#begun) await this.#revert(await this.#propose(...this.#chooseRecord()));
  }

  async #revert(own: Restore): Promise<void> {
    if (own.phase === "ending" && !own.isReverted) return;
    if (own.phase !== "ending") {
      await this.#enter(own, "reverting");
      await this.#pause(own);
      this.#live = this.#kept.get(own.id) ?? this.#live;
      const revision = own.databases[0]?.revision?.from ?? 0;
      this.#commit({ kind: "roll_back_service", service: db, revision, nowMs: this.#cluster.now });
    }
    await this.#end(own);
  }

  async #end(own: Restore): Promise<void> {
    await this.#enter(own, "ending");
    await this.#pause(own);
    const restore = this.#begun;
    assert(restore, "it has begun");
    this.#commit({ kind: "record_restore", restore, hasEnded: true, nowMs: this.#cluster.now });
    this.#context.count(restore.isReverted ? "upgrades aborted" : "upgrades finished");
    if (restore.isReverted) return;
    const { state } = this.#cluster;
    const revision = state.replacedData?.find(({ id }) => id === own.id)?.revision ?? 0;
    const image = state.services.get(db)?.templates.get(revision)?.image;
    check(image === `postgres:${this.#major}`, `kept: an undo would return to ${image}`);
    this.#major += 1;
  }

  async #enter(own: Restore, phase: RestorePhase): Promise<void> {
    const replanned = replanServices(this.#cluster.state, await this.#pause(own), undefined);
    const isReverted = phase === "reverting" && ({ isReverted: true } as const);
    const held = listHeldServices(await this.#propose({ ...replanned, phase, ...isReverted }, {}));
    while (held.some(({ key }) => this.#cluster.running(key).length > 0)) await this.#pause(own);
  }

  /** Other commands may be committed between the reading of the state and this one. */
  async #propose(restore: Restore, flags: { isTakeover?: true }): Promise<Restore> {
    await this.#pause();
    if (!this.#commit({ kind: "record_restore", restore, ...flags, nowMs: this.#cluster.now }))
      throw superseded;
    if (flags.isTakeover) this.#context.count("upgrades taken over");
    return this.#requireOwn(restore);
  }

  /** Time can pass here, and the process can end. */
  async #pause(own: Restore): Promise<Restore>;
  async #pause(): Promise<undefined>;
  async #pause(own?: Restore): Promise<Restore | undefined> {
    await new Promise<void>((resolve) => this.#waiting.add(resolve));
    return own && this.#requireOwn(own);
  }

  #requireOwn({ id, attempt }: Restore): Restore {
    const [record] = this.#cluster.state.restores ?? [];
    if (record?.id !== id || record.attempt !== attempt) throw superseded;
    return record;
  }

  #commit(command: Command): boolean {
    const decoded = decodeCommand(encodeCommand(command)) as Command;
    const { state, outcome } = preview(this.#cluster.state, decoded);
    const phase = command.kind === "record_restore" ? command.restore.phase : "";
    this.#context.trace.line(() => `${command.kind} ${phase}: ${outcome.kind}`);
    this.#cluster.state = state;
    return outcome.kind !== "rejected";
  }
}

/** @throws if an invariant is violated. */
export async function runUpgradeWorld(options: StorageRunOptions) {
  return await new UpgradeWorld(options).run();
}
