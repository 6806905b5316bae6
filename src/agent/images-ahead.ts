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
  withTimeout,
} from "../lib/index.ts";
import { Slots } from "../lib/slots.ts";
import {
  type ClusterState,
  type ImageAhead,
  imagesAheadOn,
  sameValue,
  type TaskStatus,
} from "../model/state/index.ts";
import type { ContainerRuntime } from "./runtime/index.ts";
import { startFailureOf } from "./start-failure.ts";

const maxConcurrentPulls = 4;
const pullTimeoutMs = 900_000;
const retryFirstMs = 1_000;
const retryMaxMs = 60_000;

export type ImagesAheadOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  /** The statuses of this node's tasks. */
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  readonly runtime: Pick<ContainerRuntime, "ensureImage">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A running prefetcher. Disposing it cancels its pulls. */
export interface ImagesAhead extends Disposable {
  /** The images that are currently needed, with their pull status. */
  readonly images: ReadableCell<readonly ImageAhead[]>;
}

/** Pulls the images that pending updates need on this node and publishes their status. */
export function startImagesAhead(options: ImagesAheadOptions): ImagesAhead {
  const { self, state, statuses } = options;
  const images = new Cell<readonly ImageAhead[]>([]);
  const slots = new Slots(maxConcurrentPulls);
  const pulls = new Map<string, { readonly abort: AbortController; ahead: ImageAhead }>();

  const publish = () => {
    const next = [...pulls.values()].map(({ ahead }) => ahead);
    if (!sameValue(next, images.get())) images.set(next);
  };
  const look = () => {
    const wanted = imagesAheadOn(state.get(), self, statuses.get());
    for (const [image, { abort }] of pulls) {
      if (wanted.has(image)) continue;
      abort.abort();
      pulls.delete(image);
    }
    for (const image of wanted) {
      if (pulls.has(image)) continue;
      const pull = { abort: new AbortController(), ahead: { image, isThere: false, failures: 0 } };
      pulls.set(image, pull);
      const told = (ahead: ImageAhead) => {
        pull.ahead = { ...pull.ahead, ...ahead };
        publish();
      };
      // Rejects only when aborted, which means that the image is no longer needed.
      fetchImage(options, { image, slots, told, signal: pull.abort.signal }).catch(() => undefined);
    }
    publish();
  };
  const undo = [state.subscribe(look), statuses.subscribe(look)];
  look();
  return {
    images,
    [Symbol.dispose]: () => {
      for (const stop of undo) stop();
      for (const { abort } of pulls.values()) abort.abort();
    },
  };
}

async function fetchImage(
  { runtime, clock, logger }: ImagesAheadOptions,
  of: {
    readonly image: string;
    readonly slots: Slots;
    readonly told: (ahead: ImageAhead) => void;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { image, slots, told, signal } = of;
  for (let failures = 0, retry = 0; ; retry += 1) {
    const pauseMs = backoffMs(retry, { initialMs: retryFirstMs, maxMs: retryMaxMs });
    try {
      using _slot = await slots.take({ signal });
      await withTimeout(clock, { timeoutMs: pullTimeoutMs, signal }, (limited) =>
        runtime.ensureImage(image, { signal: limited }),
      );
      told({ image, isThere: true, failures: 0 });
      return;
    } catch (error) {
      signal.throwIfAborted();
      const message = messageOf(error);
      logger.warn({ image, message, retryInMs: pauseMs }, "image prefetch failed");
      // An unreachable engine does not count as a failure of the image.
      const isNodesFault = ["engine_unreachable", "stopped"].includes(codeOf(error) ?? "");
      if (!isNodesFault) failures += 1;
      told({ image, isThere: false, failures, ...startFailureOf(error) });
    }
    await clock.sleep(pauseMs, { signal });
  }
}
