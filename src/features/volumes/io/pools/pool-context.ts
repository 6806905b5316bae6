import type { VolumeStore } from "../../../../agent/runtime/index.ts";
import type { LocalPools } from "../../../replication/local-pools.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import type { PoolBindings } from "./pool-bindings.ts";

/** The dependencies of the code for pooled volumes. */
export type PoolContext = VolumeDeps & {
  readonly pools: LocalPools;
  /** Takes the engine's own volume names. */
  readonly engine: VolumeStore;
  readonly bindings: PoolBindings;
  readonly isIncomplete: (volume: string) => boolean;
};
