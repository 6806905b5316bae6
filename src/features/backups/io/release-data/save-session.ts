// This node's part of one attempt at a restore point.

import { rename } from "node:fs/promises";
import { join } from "node:path";
import { type Abortable, abortOnDispose, assert, messageOf } from "../../../../lib/index.ts";
import { syncFileSystem, writeFileInPlaceSync } from "../../../../lib/io/atomic-file.ts";
import { groupOfVolume, snapshotName } from "../../../../model/state/replication/groups.ts";
import { listPointsOf } from "../../../../model/state/restore-points/retention.ts";
import { type Copier, LocalParty } from "../../../volumes/io/databases/copy-paused.ts";
import { isComplete, openLastingCopy } from "../../../volumes/io/databases/lasting-copy.ts";
import { listWritingContainers } from "../../../volumes/io/databases/live-data.ts";
import { saveRedis } from "../../../volumes/io/databases/save-redis.ts";
import type { Place, SaveReply, SaveStep } from "../../release-data/save-steps.ts";
import type { BackupDeps } from "../backup-deps.ts";
import type { Root } from "../databases/restore-files.ts";
import { PoolPins } from "../pool-pins.ts";
import { findRoots, hasRoom, listReusable, toDataName } from "./assess.ts";
import { canClone, createStore, readRoom } from "./point-store.ts";

/** In the directory of a copy, the base of a synced folder's next merge. */
export const syncStateName = "sync-state";
const spaceCheckMs = 250;

type Copy = { readonly place: Place; readonly directory: string; finish(): Promise<void> };

export class SaveSession implements AsyncDisposable {
  readonly #deps: BackupDeps;
  readonly #id: string;
  readonly #isInProgress: (id: string) => boolean;
  readonly #held = new AsyncDisposableStack();
  readonly #pins: PoolPins;
  readonly #copies: Copy[] = [];
  readonly #lowSpace = new AbortController();
  #party: LocalParty | undefined;

  /** `isInProgress` tells the copies of other releases from leftovers. */
  constructor(deps: BackupDeps, id: string, isInProgress: (id: string) => boolean) {
    this.#isInProgress = isInProgress;
    this.#deps = deps;
    this.#id = id;
    this.#pins = this.#held.use(new PoolPins(deps));
  }

  async run({ step, places }: SaveStep, { signal }: Abortable): Promise<SaveReply> {
    const options = { signal: AbortSignal.any([signal, this.#lowSpace.signal]) };
    if (step === "stage") return { problem: await this.#stage(places, options) };
    const party = this.#party;
    assert(party, "the leader stages first");
    if (step === "flush") {
      for (const place of places)
        await saveRedis(this.#deps, toDataName(this.#deps, place), options);
      return {};
    }
    if (step === "finish") return await this.#finish(places, options);
    return { problem: (await party[step](options)) ?? undefined };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }

  /** Returns why a pause would not be enough, which is better known before a task stops. */
  async #stage(places: readonly Place[], options: Abortable): Promise<string | undefined> {
    const deps = this.#deps;
    const copiers: Copier[] = [];
    const inUse: Copier[] = [];
    for (const place of places.filter(({ volume }) => !deps.local.isPooled(volume))) {
      for (const root of await findRoots(deps, place, options)) {
        const copier = await this.#stageRoot(place, root, options);
        copiers.push(copier);
        if (place.staysInUse) inUse.push(copier);
      }
    }
    const pools = Map.groupBy(places, ({ volume }) => this.#findPool(volume));
    for (const [pool, own] of pools) if (pool) copiers.push(this.#toPoolCopier(pool, own));
    this.#party = this.#held.use(new LocalParty(deps, copiers));
    // The last pass may be a part of an outage, and should have little to write.
    for (const { directory } of this.#copies) await syncFileSystem(directory, options);
    return await new LocalParty(deps, inUse).settle(options);
  }

  async #stageRoot(place: Place, root: Root, options: Abortable): Promise<Copier> {
    const deps = this.#deps;
    const { volume } = place;
    const store = await createStore(deps, volume, root);
    const directory = join(store, this.#id);
    const clones = await canClone(store, root);
    const listRecorded = () => listPointsOf(deps.state.get(), { volume, nodeId: deps.self });
    const base = listRecorded()
      .map(({ id }) => join(store, id))
      .findLast(isComplete);
    const reuse = async (bytes: number) => {
      const id = listReusable(deps, volume, root).find((other) => !this.#isInProgress(other));
      const isLeftOver = !listRecorded().some((point) => point.id === id);
      if (id !== undefined && (isLeftOver || !(await hasRoom(store, clones ? 0 : bytes))))
        await rename(join(store, id), directory);
    };
    const listContainers = (abortable: Abortable) =>
      listWritingContainers(deps, [toDataName(deps, place)], abortable);
    this.#watchSpace(store);
    const request = { root: root.path, directory, base, clones, reuse, listContainers };
    const copy = this.#held.use(await openLastingCopy(deps, request, this.#lasting));
    this.#copies.push({ place, directory, finish: copy.finish });
    await copy.update(options);
    return copy;
  }

  get #lasting(): Abortable {
    return { signal: AbortSignal.any([abortOnDispose(this.#held), this.#lowSpace.signal]) };
  }

  #watchSpace(store: string): void {
    const { clock, local } = this.#deps;
    const options = { signal: abortOnDispose(this.#held) };
    const watch = async () => {
      while ((await readRoom(store)) >= 0) await clock.sleep(spaceCheckMs, options);
      throw new Error(`The copy would fill a disk of ${local.node}.`);
    };
    watch().catch((error: unknown) => this.#lowSpace.abort(new Error(messageOf(error))));
  }

  #findPool(volume: string): string | undefined {
    const { state, local } = this.#deps;
    return local.isPooled(volume) ? groupOfVolume(state.get(), volume)?.id : undefined;
  }

  #toPoolCopier(pool: string, places: readonly Place[]): Copier {
    const deps = this.#deps;
    const names = places.map((place) => toDataName(deps, place));
    return {
      listContainers: (options) => listWritingContainers(deps, names, options),
      settle: async () => true,
      capture: (options) => this.#pins.take(pool, options).then(() => undefined),
    };
  }

  async #finish(places: readonly Place[], options: Abortable): Promise<SaveReply> {
    const deps = this.#deps;
    for (const { place, directory, finish } of this.#copies) {
      const isSynced = toDataName(deps, place).kind === "synced";
      const syncState = isSynced && (await deps.syncStates?.exportState(place.volume, options));
      if (syncState) writeFileInPlaceSync(join(directory, syncStateName), syncState);
      await finish();
    }
    const snapshots = places.flatMap(({ volume }) => {
      const pool = this.#findPool(volume);
      if (pool === undefined) return [];
      const pin = this.#pins.get(pool);
      assert(pin, "a capture has taken the snapshot");
      return { volume, id: snapshotName(pin.snapshot) };
    });
    return { snapshots };
  }
}
