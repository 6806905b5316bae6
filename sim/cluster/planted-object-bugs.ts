import type { PlantedClusterBug } from "./planted-bugs.ts";

export const plantedObjectBugs: readonly PlantedClusterBug[] = [
  {
    name: "starts an ordinal before its node has confirmed the stop",
    section: "scheduler",
    seeds: 60,
    file: "scheduler/fill-slots.ts",
    find: "const before = namesake ?? findStoppingPredecessor(",
    replace: "const before = findStoppingPredecessor(",
  },
  {
    name: "counts evicted pods toward a budget",
    section: "state",
    seeds: 20,
    file: "model/state/scheduling/budgets.ts",
    find: 'task.desired !== "running" || ',
    replace: "",
  },
  {
    name: "lets a former holder renew a Lease",
    section: "state",
    seeds: 10,
    file: "model/state/fsm/apply-objects.ts",
    find: "const refusal = checkVersion(state, command) ??",
    replace: "const refusal = (command.isRenewal ? undefined : checkVersion(state, command)) ??",
  },
  {
    name: "keeps the service of a deleted object",
    section: "state",
    seeds: 10,
    file: "model/state/fsm/delete-objects.ts",
    find: "withoutServices(next, [service])",
    replace: "withoutServices(next, [])",
  },
];
