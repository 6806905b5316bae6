// Deliberate bugs that the rotation simulation must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedRotationBugs: readonly PlantedStorageBug[] = [
  {
    name: "retires the old key as soon as the new one is active",
    section: "readable",
    seeds: 200,
    file: "model/state/fsm/apply-keys.ts",
    find: "previous: [...keyring.previous, keyring.active],",
    replace: "previous: [],",
  },
  {
    name: "retires the old key although a write to it has just been committed",
    section: "readable",
    seeds: 200,
    file: "model/state/fsm/apply-keys.ts",
    find: "if (listKeysToReseal(state).length > 0) return stale(state);",
    replace: "",
  },
  {
    name: "retires the old key before the admin has agreed",
    section: "consent",
    seeds: 200,
    file: "features/key-rotation/plan-rotation.ts",
    find: "mayAdvance && tokens.length === 0",
    replace: "mayAdvance",
  },
  {
    name: "activates a key that only the leader has",
    section: "durable",
    seeds: 200,
    file: "features/key-rotation/plan-rotation.ts",
    find: "areNodesReady && isKeyOnQuorum && facts.log.isSettled",
    replace: "true",
  },
  {
    name: "goes on without a node that is down",
    section: "consent",
    seeds: 200,
    file: "features/key-rotation/plan-rotation.ts",
    find: " && absentNodes.length === 0",
    replace: "",
  },
  {
    name: "accepts a write that is sealed to a retired key",
    section: "readable",
    seeds: 200,
    file: "model/state/fsm/apply.ts",
    find: "usesRetiredKey(before, command)",
    replace: "false",
  },
  {
    name: "does not reseal the key of a pending certificate order",
    section: "readable",
    seeds: 200,
    file: "model/state/keys/sealed-state.ts",
    find: 'update(next, "order", (order) => inPrivateKey(name, order, replace))',
    replace: "next",
  },
  {
    name: "keeps the new key when one of its holders is removed",
    section: "confidential",
    seeds: 200,
    file: "model/state/fsm/apply-keys.ts",
    find: "if (!isExposed) return",
    replace: "return",
  },
  {
    name: "waits forever for a new key that no node has",
    section: "liveness",
    seeds: 200,
    file: "features/key-rotation/plan-rotation.ts",
    find: "if (facts.unchangedForMs < lostAfterMs) return false;",
    replace: "return false;",
  },
];
