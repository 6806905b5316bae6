// The cluster-wide lock under which a node creates a repository.

import { type Abortable, codeOf, whenCell } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { VolumeContext } from "../../volumes/io/find-volumes.ts";

/** No volume has this name. All repositories share it, since one can have several addresses. */
const name = "a backup repository";

/** Waits for its turn. As a volume lock, it is released if its holder fails. */
export async function lockRepository(
  { locks, state, clock }: Pick<VolumeContext, "locks" | "state" | "clock">,
  options: Abortable,
): Promise<AsyncDisposable> {
  const isFree = ({ volumeLocks = [] }: ClusterState) =>
    !volumeLocks.some(({ volumes }) => volumes.includes(name));
  for (let attempt = 1; ; attempt += 1) {
    const nodes = [...(await whenCell(state, isFree, options)).nodes.keys()];
    try {
      return await locks.acquire({ volumes: [name], nodes, purpose: "created" }, options);
    } catch (error) {
      if (codeOf(error) !== "conflict" || attempt === 10) throw error;
      await clock.sleep(attempt * 200, options);
    }
  }
}
