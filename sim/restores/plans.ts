// The restores that the users of the simulation ask for.

import { buildStore, findStore } from "../../src/features/backups/restore-plan/members.ts";
import { listProjectData } from "../../src/features/backups/restore-plan/project-data.ts";
import { planServices } from "../../src/features/backups/restore-plan/services.ts";
import { planUndo } from "../../src/features/backups/restore-plan/undo.ts";
import { assert, serviceKey } from "../../src/lib/index.ts";
import { locationsOfData } from "../../src/model/state/backups/data-locations.ts";
import { listReplacedData } from "../../src/model/state/backups/replaced-data.ts";
import type { Restore } from "../../src/model/state/backups/restore-record.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import type { StorageContext } from "../storage/context.ts";

export const databaseVolume = "shop_data";
export const db = serviceKey("shop", "db");
/** Short enough for replaced data to expire during a run. */
export const keepMs = 90_000;

/** Of the database, of the whole project, or the undo of an earlier one. */
export function planRestore(
  context: StorageContext,
  state: ClusterState,
  backupAtMs: number,
): Restore {
  const { store, data, scope, replaced } =
    (context.chance(0.5) && chooseUndo(context, state)) || chooseBackup(context, state, backupAtMs);
  const options = { data, within: undefined, isCopy: false, replaced };
  const { warnings: _warnings, ...services } = planServices(state, store, options);
  const id = String(context.serial());
  const undoes = replaced?.[0]?.id;
  return {
    ...{ id, attempt: state.index, author: id, phase: "downloading", keepMs, data, ...services },
    ...(store.isServer && { isServer: true }),
    ...(scope && { scope }),
    ...(undoes && { undoes }),
  };
}

function chooseUndo(context: StorageContext, state: ClusterState) {
  const replaced = context.pick([...listReplacedData(state)]);
  if (replaced === undefined) return undefined;
  const isScope = context.chance(0.7);
  return planUndo(state, { name: isScope ? "shop" : replaced.volume, isScope, id: replaced.id });
}

function chooseBackup(context: StorageContext, state: ClusterState, atMs: number) {
  const all = listProjectData(state, "shop").map(({ volume, location: { users } }) => {
    const backup = { source: volume, id: "1", atMs };
    return { volume, node: "n1", service: users[0], slot: 1, hadData: true, ...backup } as const;
  });
  if (context.chance(0.5)) {
    const project = { data: all, scope: "shop" };
    return { ...project, store: buildStore(state, project, [db]), replaced: undefined };
  }
  const [location] = locationsOfData(state, databaseVolume);
  const store = findStore(state, {
    volume: databaseVolume,
    location,
    backup: undefined,
    isAlone: false,
  });
  assert(store, "the volume has a database");
  const data = all.filter(({ volume }) => volume === databaseVolume);
  return { store, data, scope: undefined, replaced: undefined };
}
