import type { PullOptions } from "../../../agent/runtime/index.ts";
import type { Clock, Logger, NodeId, ReadableCell } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import type { ImagePeers } from "./image-peers.ts";
import type { Ledger } from "./ledger.ts";
import type { OwnImages } from "./own-images.ts";

export type Wanted = { readonly signal: AbortSignal };

/** All that is asked of registries. */
export type Registries = {
  pull(image: string, options: Omit<PullOptions, "login">): Promise<void>;
  /** As `pinImage` of a runtime, for a service of that namespace. */
  pin(
    image: string,
    options: Wanted & { readonly namespace?: string | undefined; readonly isFresh?: boolean },
  ): Promise<string | undefined>;
};

/** What the files of this folder work with. */
export type ImageParts = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly own: OwnImages;
  readonly peers: ImagePeers;
  readonly registries: Registries;
  readonly ledger: Ledger;
  readonly content: Content;
  /** Of this machine: `linux/amd64`. */
  readonly platform: (options: Wanted) => Promise<string>;
  /** Resolves once this node knows everything agreed so far. */
  readonly catchUp: (options: Wanted) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The daemon's end. */
  readonly signal: AbortSignal;
};

export function ownName({ self, state }: ImageParts): string {
  return state.get().nodes.get(self)?.name ?? self;
}
