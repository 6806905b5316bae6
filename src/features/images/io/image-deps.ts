// The dependencies shared by the modules of the images feature.

import type { PinImageOptions, PullOptions } from "../../../agent/runtime/index.ts";
import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { LayerSource } from "../layer-watch.ts";
import type { PinOptions } from "../pin-images.ts";
import type { ImageLedger } from "./image-ledger.ts";
import type { ImagePeers } from "./image-peers.ts";
import type { LocalImages } from "./local-images.ts";

/** The registry operations that this feature needs. */
export type Registries = {
  /** Uses the credentials of the service `pullsFor`, or else those of this node's tasks. */
  pull(
    image: string,
    options: Omit<PullOptions, "login"> & { readonly pullsFor?: ServiceSpec },
  ): Promise<void>;
  /** Like the runtime's `pinImage`, with the credentials of that namespace. */
  pin(
    image: string,
    options: Omit<PinImageOptions, "login"> &
      Pick<PinOptions, "logins"> & { readonly namespace?: string | undefined },
  ): Promise<string | undefined>;
  /** Returns the platforms of an image with a digest, or none if the registry does not tell. */
  listPlatforms?(
    image: string,
    options: Pick<PinOptions, "namespace" | "logins" | "signal">,
  ): Promise<readonly string[]>;
  /** Uses the credentials of this node's tasks. The result works until `signal` aborts. */
  openLayers?(image: string, options: Abortable): Promise<LayerSource>;
};

export type ImageDeps = Pick<
  NodeContext,
  "self" | "state" | "clock" | "random" | "logger" | "content"
> & {
  readonly expiryClock: ExpiryClock;
  readonly localImages: LocalImages;
  readonly peers: ImagePeers;
  readonly registries: Registries;
  readonly ledger: ImageLedger;
  /** This node's platform, such as `linux/amd64`. */
  readonly platform: (options: Abortable) => Promise<string>;
  /** Resolves once this node has applied everything committed so far. */
  readonly catchUp: (options: Abortable) => Promise<unknown>;
  /** Aborts when the daemon stops. */
  readonly signal: AbortSignal;
};

export function localNodeName({ self, state }: ImageDeps): string {
  return nodeName(state.get(), self);
}
