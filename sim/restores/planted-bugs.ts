// Deliberate bugs that the simulation of restores must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedRestoreBugs: readonly PlantedStorageBug[] = [
  {
    name: "repeats only the migrations of the first plan",
    section: "schema",
    seeds: 200,
    file: "features/backups/restore-plan/services.ts",
    find: "migrations: planMigrations(state, store, period).repeated,",
    replace: "",
  },
  {
    name: "stops only the clients of the first plan",
    section: "clients",
    seeds: 200,
    file: "features/backups/restore-plan/services.ts",
    find: "...selectNew(clients),",
    replace: "",
  },
  {
    name: "lets a new command replace a restore that has just begun",
    section: "begun",
    seeds: 200,
    file: "model/state/fsm/apply-restores.ts",
    find: "return hasBegun(before) && !hasBegun(proposed);",
    replace: "return false;",
  },
  {
    name: "saves the stops of a restore",
    section: "stops",
    seeds: 200,
    file: "model/state/releases/saved-specs.ts",
    find: "return withoutRestoreStop(state, matching);",
    replace: "return matching;",
  },
  {
    name: "forgets what an earlier restore has kept",
    section: "kept",
    seeds: 200,
    file: "model/state/fsm/apply-replaced-data.ts",
    find: "...expire(earlier, isUsedUp), ",
    replace: "",
  },
  {
    name: "deletes replaced data that an undo is bringing back",
    section: "kept",
    seeds: 400,
    file: "model/state/backups/replaced-data.ts",
    find: 'restore.phase !== "downloading" && bringsBack(restore, replaced)',
    replace: "false",
  },
  {
    name: "begins an undo whose data has expired since its plan",
    section: "kept",
    seeds: 400,
    file: "model/state/fsm/apply-restores.ts",
    find: "begins ? findUnavailableData(state, proposed) : undefined",
    replace: "undefined",
  },
  {
    name: "lets a command that takes over put back the phase that it has read",
    section: "kept",
    seeds: 400,
    file: "model/state/fsm/apply-restores.ts",
    find: "command.isTakeover && before",
    replace: "false && before",
  },
  {
    name: "does not repeat a migration that has run only on the data of an aborted restore",
    section: "schema",
    seeds: 400,
    file: "model/state/fsm/apply-restores.ts",
    find: "if (restore.isReverted) next = repeatLostMigrations(next, restore, nowMs);",
    replace: "",
  },
];
