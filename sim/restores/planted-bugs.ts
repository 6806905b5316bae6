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
];
