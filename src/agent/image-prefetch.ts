// Prefetches the images of an update, so that they are present before running tasks are stopped.

import {
  backoffMs,
  Cell,
  type Clock,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  type ReadableCell,
} from "../lib/index.ts";
import { Semaphore } from "../lib/semaphore.ts";
import {
  type ClusterState,
  type ImagePrefetch,
  imagesToPrefetchOnNode,
  sameValue,
  type TaskStatus,
} from "../model/state/index.ts";
import { abortUnwanted } from "./abort-unwanted.ts";
import type { ContainerRuntime } from "./runtime/index.ts";
import { toStartFailure } from "./start-failure.ts";

const maxConcurrentPulls = 4;
const retryFirstMs = 1_000;
const retryMaxMs = 60_000;

export type ImagePrefetchOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  /** The statuses of this node's tasks. */
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  readonly runtime: Pick<ContainerRuntime, "ensureImage">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A running prefetcher. Disposing it cancels its pulls. */
export interface ImagePrefetcher extends Disposable {
  /** The images that are currently needed, with their pull status. */
  readonly images: ReadableCell<readonly ImagePrefetch[]>;
}

/** Pulls the images that pending updates need on this node and publishes their status. */
export function startImagePrefetch(options: ImagePrefetchOptions): ImagePrefetcher {
  const { self, state, statuses } = options;
  const images = new Cell<readonly ImagePrefetch[]>([]);
  const semaphore = new Semaphore(maxConcurrentPulls);
  const pulls = new Map<string, { readonly abort: AbortController; status: ImagePrefetch }>();

  const publish = () => {
    const next = [...pulls.values()].map(({ status }) => status);
    if (!sameValue(next, images.get())) images.set(next);
  };
  const reconcile = () => {
    const needed = imagesToPrefetchOnNode(state.get(), self, statuses.get());
    abortUnwanted(pulls, needed);
    for (const image of needed) {
      if (pulls.has(image)) continue;
      const pull = { abort: new AbortController(), status: { image, isThere: false, failures: 0 } };
      pulls.set(image, pull);
      const onStatus = (status: ImagePrefetch) => {
        pull.status = { ...pull.status, ...status };
        publish();
      };
      // Rejects only when aborted, which means that the image is no longer needed.
      fetchImage(options, { image, semaphore, onStatus, signal: pull.abort.signal }).catch(
        () => undefined,
      );
    }
    publish();
  };
  const cleanups = [state.subscribe(reconcile), statuses.subscribe(reconcile)];
  reconcile();
  return {
    images,
    [Symbol.dispose]: () => {
      for (const stop of cleanups) stop();
      for (const { abort } of pulls.values()) abort.abort();
    },
  };
}

async function fetchImage(
  { runtime, clock, logger }: ImagePrefetchOptions,
  request: {
    readonly image: string;
    readonly semaphore: Semaphore;
    readonly onStatus: (status: ImagePrefetch) => void;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { image, semaphore, onStatus, signal } = request;
  for (let failures = 0, retry = 0; ; retry += 1) {
    const delayMs = backoffMs(retry, { initialMs: retryFirstMs, maxMs: retryMaxMs });
    try {
      using _permit = await semaphore.acquire({ signal });
      await runtime.ensureImage(image, { signal });
      onStatus({ image, isThere: true, failures: 0 });
      return;
    } catch (error) {
      signal.throwIfAborted();
      const message = messageOf(error);
      logger.warn({ image, message, retryInMs: delayMs }, "image prefetch failed; will retry");
      // An unreachable engine does not count as a failure of the image.
      const isNodeError = ["engine_unreachable", "stopped"].includes(codeOf(error) ?? "");
      if (!isNodeError) failures += 1;
      onStatus({ image, isThere: false, failures, ...toStartFailure(error) });
    }
    await clock.sleep(delayMs, { signal });
  }
}
