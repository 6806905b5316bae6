// The leader's loop that takes the restore points of releases. See docs/design/storage.md#restore-points.

import { rejectionError } from "../../../api/contract/problem.ts";
import {
  type Abortable,
  type Controller,
  deadline,
  filterChanges,
  messageOf,
  randomBelow,
  startController,
  Wakeup,
  whenCell,
} from "../../../lib/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { hasTaskEnded } from "../../../model/state/has-task-ended.ts";
import {
  isServing,
  nodeName,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
} from "../../../model/state/index.ts";
import {
  listAtRelease,
  listAwaitingSave,
  listUpdated,
  type ReleaseWithData,
} from "../../../model/state/restore-points/progress.ts";
import {
  maxUnsaved,
  type ReleaseDataChange,
  type SavedData,
} from "../../../model/state/restore-points/records.ts";
import {
  type ChangeableData,
  listChangeableData,
  mayCauseWrites,
} from "../../../model/state/restore-points/release-data.ts";
import type { NodeContext } from "../../../node/context.ts";
import { findFirst, pauseTogether } from "../../volumes/pause-together.ts";
import { chooseMethods, groupByNode, type Methods } from "./choose-methods.ts";
import { type DataNodes, limitCause, type SaveStep } from "./save-steps.ts";

export type SaveDeps = Pick<
  NodeContext,
  "state" | "observations" | "submit" | "random" | "clock" | "logger"
> & { readonly nodes: DataNodes };

/** Earlier failures are not shown, since a node may only be restarting. */
const quietAttempts = 2;
const minRetryMs = 3_000;
/** How long an attempt may take for a service that is down. The update may be its repair. */
const maxWaitWhileDownMs = 900_000;
/** A task that takes longer to stop is paused for the copy. */
const maxStopWaitMs = 60_000;

export function startSaveLoop(deps: SaveDeps): AsyncDisposable {
  const { state, clock, logger } = deps;
  const savers = new Map<string, Controller>();
  const keyOf = ({ namespace, index }: ReleaseWithData) => `${namespace} ${index}`;
  const resources = new AsyncDisposableStack();
  resources.defer(async () => {
    for (const saver of savers.values()) await saver[Symbol.asyncDispose]();
  });
  const isOutdated = () => listAwaitingSave(state.get()).map(keyOf).join() !== seen;
  let seen = "";
  resources.use(
    startController({
      watch: [filterChanges([state], isOutdated)],
      reconcile: async () => {
        const awaiting = new Map(listAwaitingSave(state.get()).map((each) => [keyOf(each), each]));
        seen = [...awaiting.keys()].join();
        for (const [key, release] of awaiting)
          savers.getOrInsertComputed(key, () => startSaver(deps, release));
        for (const [key, saver] of savers) {
          if (awaiting.has(key)) continue;
          savers.delete(key);
          await saver[Symbol.asyncDispose]();
        }
      },
      retryMaxMs: minRetryMs,
      failureMessage: "cannot follow the restore points of releases",
      clock,
      logger,
    }),
  );
  return resources;
}

function startSaver(deps: SaveDeps, release: ReleaseWithData): Controller {
  let failures = 0;
  return startController({
    reconcile: async (options) => {
      const attempt = new SaveAttempt(deps, release);
      try {
        await attempt.run(options);
      } catch (error) {
        options.signal.throwIfAborted();
        failures += 1;
        if (failures > quietAttempts || attempt.hasTimedOut)
          await attempt.fail(limitCause(messageOf(error)), options);
        throw error;
      }
    },
    retryAfterMs: () => minRetryMs,
    retryMaxMs: 60_000,
    failureMessage: `cannot take the restore point of release ${release.number} of ${release.namespace}`,
    clock: deps.clock,
    logger: deps.logger,
  });
}

class SaveAttempt {
  readonly #deps: SaveDeps;
  readonly #release: ReleaseWithData;
  readonly #id: string;
  hasTimedOut = false;

  constructor(deps: SaveDeps, release: ReleaseWithData) {
    this.#deps = deps;
    this.#release = release;
    // It has the form of a backup's id, in whose place a restore takes it.
    this.#id = Array.from({ length: 12 }, () => randomBelow(deps.random, 16).toString(16)).join("");
  }

  async run({ signal }: Abortable): Promise<void> {
    await this.#commit({ step: "begin", id: this.#id }, { signal });
    if (!this.#isDown()) return await this.#save({ signal });
    using limit = deadline(this.#deps.clock, { timeoutMs: maxWaitWhileDownMs, signal });
    await this.#save(limit).finally(() => {
      this.hasTimedOut = limit.signal.aborted;
    });
  }

  /** An old version that serves goes on. Without one, waiting would only prolong an outage. */
  async fail(error: string, options: Abortable): Promise<void> {
    const id = this.#id;
    if (!this.#isDown()) return await this.#commit({ step: "failed", id, error }, options);
    const state = this.#deps.state.get();
    const unsaved = listChangeableData(state, listAtRelease(state, this.#release))
      .slice(0, maxUnsaved)
      .map(({ volume }) => ({ volume, cause: error }));
    await this.#commit({ step: "saved", id, atMs: 0, data: [], unsaved, isIdle: false }, options);
  }

  async #save(options: Abortable): Promise<void> {
    const { state, nodes, clock } = this.#deps;
    const id = this.#id;
    const methods = await chooseMethods(state.get(), this.#release, nodes, options);
    const { local, backedUp, unsaved, isPartial } = methods;
    const backupAtMs = clock.now();
    const backups = await this.#backUp(backedUp, options);
    const copies = local.length === 0 ? undefined : await this.#copy(methods, options);
    const isComplete = backups.length + unsaved.length === 0 && !isPartial;
    const result = {
      atMs: copies && backups.length === 0 ? copies.atMs : backupAtMs,
      data: [...backups, ...(copies?.data ?? [])],
      unsaved: unsaved.slice(0, maxUnsaved),
      isIdle: isComplete && copies?.isIdle === true,
    };
    await this.#commit({ step: "saved", id, ...result }, options);
  }

  async #backUp(all: readonly ChangeableData[], options: Abortable): Promise<SavedData[]> {
    const { state, nodes } = this.#deps;
    const stored: Awaited<ReturnType<DataNodes["backUp"]>>[number][] = [];
    const saved: SavedData[] = [];
    for (const data of all) {
      const node = nodeName(state.get(), data.nodeId);
      const find = () => stored.find((each) => each.volume === data.volume && each.node === node);
      if (!find()) stored.push(...(await nodes.backUp(data.nodeId, data.volume, options)));
      const id = find()?.id;
      if (id === undefined) throw new Error(`${data.volume} on ${node} was not backed up.`);
      saved.push(toSaved(data, "backup", id));
    }
    return saved;
  }

  async #copy({ local }: Methods, options: Abortable) {
    const { state, nodes, clock } = this.#deps;
    const id = this.#id;
    const parties = Array.from(groupByNode(local), ([node, places]) => {
      const run = (step: SaveStep["step"]) => nodes.runStep(node, { id, step, places }, options);
      const ask = async (step: SaveStep["step"]) => (await run(step)).problem;
      const pausing = { settle: () => ask("settle"), capture: () => ask("capture") };
      return { places, run, ask, ...pausing, pause: () => run("pause") };
    });
    requireNoProblem(await findFirst(parties, ({ ask }) => ask("stage")));
    await this.#commit({ step: "staged", id }, options);
    await whenCell(state, () => this.#findCurrent()?.data.phase === "due", options);
    await this.#awaitStops(local, options);
    const isIdle = this.#isIdle(local);
    await findFirst(parties, ({ ask }) => ask("flush"));
    const atMs = clock.now();
    requireNoProblem(await pauseTogether(clock, parties, options));
    const data = await Promise.all(
      parties.map(async ({ places, run }) => {
        const { snapshots = [] } = await run("finish");
        return places.map((place) => {
          const snapshot = snapshots.find(({ volume }) => volume === place.volume);
          return snapshot ? toSaved(place, "snapshot", snapshot.id) : toSaved(place, "copy", id);
        });
      }),
    );
    return { atMs, isIdle, data: data.flat() };
  }

  /** A task that is stopping may still write, and a pause would only hold it up. */
  async #awaitStops(data: readonly ChangeableData[], { signal }: Abortable): Promise<void> {
    const { state, observations, clock } = this.#deps;
    const writers = this.#listWriters(data);
    const isStopping = ({ desired }: Task) => desired === "stopped";
    const untilMs = clock.monotonic() + maxStopWaitMs;
    const changed = new Wakeup();
    using subscriptions = new DisposableStack();
    for (const cell of [state, observations])
      subscriptions.defer(cell.subscribe(() => changed.wake()));
    while (this.#listLiveTasks(writers).some(isStopping) && clock.monotonic() < untilMs) {
      changed.reset();
      await changed.wait(clock, { atMostMs: untilMs - clock.monotonic(), signal });
      signal.throwIfAborted();
    }
  }

  /** From now on, `apply` notes each new task of the project. It does not watch other projects. */
  #isIdle(data: readonly ChangeableData[]): boolean {
    const writers = this.#listWriters(data);
    if (writers.some(({ spec }) => spec.namespace !== this.#release.namespace)) return false;
    return this.#listLiveTasks(writers).length === 0;
  }

  #listWriters(data: readonly ChangeableData[]): readonly Service[] {
    const state = this.#deps.state.get();
    const watched = { data, updated: listUpdated(this.#release) };
    return [...state.services.values()].filter(({ spec }) => mayCauseWrites(state, spec, watched));
  }

  #listLiveTasks(services: readonly Service[]): readonly Task[] {
    const { state, observations } = this.#deps;
    return services
      .flatMap(({ spec }) => tasksOf(state.get(), serviceKeyOf(spec)))
      .filter((task) => !hasTaskEnded(observations.get(), task));
  }

  /** A migration alone keeps nothing down. */
  #isDown(): boolean {
    const { state, observations } = this.#deps;
    const services = listAtRelease(state.get(), this.#release).filter(
      ({ spec }) => !isJobMode(spec.mode),
    );
    const serves = (task: Task) => {
      const status = statusOf(observations.get(), task);
      return task.desired === "running" && status !== undefined && isServing(status);
    };
    const isDown = ({ spec }: Service) => !tasksOf(state.get(), serviceKeyOf(spec)).some(serves);
    return services.some(isDown);
  }

  #findCurrent(): ReleaseWithData | undefined {
    const { namespace, index } = this.#release;
    return listAwaitingSave(this.#deps.state.get()).find(
      (release) => release.namespace === namespace && release.index === index,
    );
  }

  async #commit(change: ReleaseDataChange, options: Abortable): Promise<void> {
    const { state, submit } = this.#deps;
    const { namespace, index: releaseIndex } = this.#release;
    const command = { kind: "record_release_data", namespace, releaseIndex, change } as const;
    const outcome = await submit(command, options);
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    await whenCell(state, ({ index }) => index >= outcome.index, options);
  }
}

function requireNoProblem(problem: string | undefined): void {
  if (problem !== undefined) throw new Error(problem);
}

function toSaved(data: ChangeableData, kind: SavedData["kind"], id: string): SavedData {
  const { volume, nodeId, service, slot, isServer } = data;
  return { volume, nodeId, service, slot, ...(isServer && { isServer }), kind, id };
}
