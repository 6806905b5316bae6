// Bugs that the drill must find, each with the shortest operations that expose it.

import type { SourceEdit } from "../../../sim/planted-source.ts";
import type { Step } from "./plan.ts";

type PlantedBug = SourceEdit & {
  readonly name: string;
  readonly steps: readonly Step[];
  readonly violation: RegExp;
};

export const plantedBugs: readonly PlantedBug[] = [
  {
    name: "a pod stops before its successor is known to be able to start",
    file: "scheduler/rollout/stop-first.ts",
    find: "if (slot.leaving.every(",
    replace: "if (service.spec.template.sandbox || slot.leaving.every(",
    steps: [[{ kind: "update", format: "helm", component: "db", mistake: "missing image" }]],
    violation: /a commit to helm through \S+ failed/,
  },
  {
    name: "a stalled rollout grows from its broken revision",
    file: "scheduler/rollout/fallback.ts",
    find: "const working = findWorkingRevision(draft, service);",
    replace: "const working = undefined;",
    steps: [
      [{ kind: "update", format: "helm", component: "web", mistake: "missing image" }],
      [{ kind: "scale", format: "helm", replicas: 5 }],
    ],
    violation: /3 of 5 web replicas of helm serve/,
  },
  {
    name: "a move takes its last snapshot while the database runs",
    file: "features/replication/replicator/operations.ts",
    find: 'await awaitStop(copy, group.volumes, options);\n  if (request.kind === "restore")',
    replace: `const early = await primary.flush(group, request.to, whileRunning, options);
      await awaitStop(copy, group.volumes, options);
      return change(request.to, early);
      if (request.kind === "restore")`,
    steps: [1, 2, 3].map((node) => [{ kind: "skein node drain", node }]),
    violation: /has lost \d+ acknowledged rows|data_diverged/,
  },
];
