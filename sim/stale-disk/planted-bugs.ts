// Deliberate bugs that the stale-disk simulation must detect. `section` is the check that fails.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedStaleDiskBugs: readonly PlantedStorageBug[] = [
  {
    name: "takes a lower generation for the current one",
    section: "no vote",
    seeds: 20,
    file: "node/identity/stale-disk/generation.ts",
    find: "if (known.count > history.count) return true;",
    replace: "if (known.count > history.count) return false;",
  },
  {
    name: "exchanges Raft messages before it has asked the peer",
    section: "no vote",
    seeds: 40,
    file: "node/identity/stale-disk/raft-gates.ts",
    find: "if (check.isCleared(peer)) pass();",
    replace: "if (true) pass();",
  },
  {
    name: "advances the generation only when a daemon starts",
    section: "older data",
    seeds: 100,
    file: "node/identity/stale-disk/generation.ts",
    find: "return { count, runs: history.runs };",
    replace: "return history;",
  },
  {
    name: "reports a generation before it is on the disk",
    section: "healthy node",
    seeds: 40,
    file: "node/identity/stale-disk/generation-store.ts",
    find: "await this.#write(next);",
    replace: "void this.#write(next);",
  },
  {
    name: "lets a young clone in while its original runs",
    section: "no vote",
    seeds: 100,
    file: "node/identity/stale-disk/disk-check.ts",
    find: "if (await this.#originalProbe)",
    replace: "if (false)",
  },
  {
    name: "goes on with a Raft log that lacks acknowledged entries",
    section: "lost change",
    seeds: 60,
    file: "node/identity/stale-disk/disk-check.ts",
    find: 'this.#standBack("its Raft log lacks entries that it has acknowledged");',
    replace: "",
  },
];
