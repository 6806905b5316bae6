// The leader's GitOps controller: runs a reconciler per active source, and a poller per repository.

import { type Abortable, selectChanges, startController } from "../../../lib/index.ts";
import { RefCountedMap } from "../../../lib/ref-counted.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { automationsOf, findAutomation } from "../../../model/state/automation/records.ts";
import type { Source } from "../../../model/state/automation/source-phase.ts";
import type { RemoteRefs } from "../render/rendered.ts";
import { RepositoryPoller } from "./repository-poller.ts";
import { type ReconcilerDeps, SourceReconciler } from "./source-reconciler.ts";

export type ControllerDeps = ReconcilerDeps & {
  /** Equal for sources that reach the same repository with the same credentials. */
  readonly remoteKeyOf: (source: Source) => string;
  readonly listRefs: (source: Source, options: Abortable) => Promise<RemoteRefs>;
};

export type SourceController = AsyncDisposable & {
  /** Polls the repository of a source without waiting for its interval. */
  poll(name: string): void;
};

type Running = {
  readonly generation: number;
  readonly poller: RepositoryPoller;
  readonly stop: () => Promise<void>;
  stopped?: Promise<void>;
};

const maxConcurrentSyncs = 4;
const maxConcurrentPolls = 8;

export function startSourceController(deps: ControllerDeps): SourceController {
  const { state, clock, logger } = deps;
  const running = new Map<string, Running>();
  const pollers = new RefCountedMap<string, RepositoryPoller>();
  const syncs = new Semaphore(maxConcurrentSyncs);
  // Servers that time out must not hold up the others.
  const [polls, retries] = [new Semaphore(maxConcurrentPolls), new Semaphore(maxConcurrentPolls)];

  const createPoller = (source: Source) =>
    new RepositoryPoller({
      intervalMs: source.spec.intervalMs,
      listRefs: async ({ isRetry, signal }) => {
        using _permit = await (isRetry ? retries : polls).acquire({ signal });
        return await deps.listRefs(source, { signal });
      },
      clock,
      logger,
    });

  const start = (source: Source): Running => {
    const key = `${source.spec.intervalMs} ${deps.remoteKeyOf(source)}`;
    const poller = pollers.acquire(key, () => createPoller(source));
    const reconciler = new SourceReconciler(source, { ...deps, poller, syncs });
    const stop = async () => {
      await reconciler[Symbol.asyncDispose]();
      await pollers.release(key)?.[Symbol.asyncDispose]();
      running.delete(source.name);
      controller.wake();
    };
    return { generation: source.generation, poller, stop };
  };

  /** Any change of a spec, including a suspension, cancels the sync in flight. */
  const reconcile = async () => {
    for (const [name, each] of running) {
      if (findAutomation(state.get(), "source", name)?.generation !== each.generation)
        each.stopped ??= each.stop();
    }
    for (const source of automationsOf(state.get(), "source")) {
      if (!source.spec.isSuspended) running.getOrInsertComputed(source.name, () => start(source));
    }
  };

  const controller = startController({
    watch: [selectChanges(state, (now) => [automationsOf(now, "source")])],
    reconcile,
    retryMaxMs: 10_000,
    failureMessage: "cannot start following a source",
    clock,
    logger,
  });
  return {
    poll: (name) => running.get(name)?.poller.wake(),
    [Symbol.asyncDispose]: async () => {
      await controller[Symbol.asyncDispose]();
      await Promise.all([...running.values()].map((each) => each.stopped ?? each.stop()));
    },
  };
}
