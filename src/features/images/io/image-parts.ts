import type { PullOptions } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ImagePeers } from "./image-peers.ts";
import type { Ledger } from "./ledger.ts";
import type { OwnImages } from "./own-images.ts";

/** All that is asked of registries. */
export type Registries = {
  pull(image: string, options: Omit<PullOptions, "login">): Promise<void>;
  /** As `pinImage` of a runtime, for a service of that namespace. */
  pin(
    image: string,
    options: Abortable & { readonly namespace?: string | undefined; readonly isFresh?: boolean },
  ): Promise<string | undefined>;
};

/** What the files of this folder work with. */
export type ImageParts = Pick<NodeContext, "self" | "state" | "clock" | "logger" | "content"> & {
  readonly own: OwnImages;
  readonly peers: ImagePeers;
  readonly registries: Registries;
  readonly ledger: Ledger;
  /** Of this machine: `linux/amd64`. */
  readonly platform: (options: Abortable) => Promise<string>;
  /** Resolves once this node knows everything agreed so far. */
  readonly catchUp: (options: Abortable) => Promise<unknown>;
  /** The daemon's end. */
  readonly signal: AbortSignal;
};

export function ownName({ self, state }: ImageParts): string {
  return state.get().nodes.get(self)?.name ?? self;
}
