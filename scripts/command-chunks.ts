// Chooses the bundle's chunks for the modules that `skein up` loads.
//
// By default two modules share a chunk only if exactly the same dynamic imports reach them. With
// hundreds of those, `up` would read 120 files, most of which cost more than their code.

import { join } from "node:path";
import type { ChunkingContext, CodeSplittingGroup } from "rolldown";
import { root } from "./run.ts";

const start = ["cli/program.ts", "cli/daemon-commands.ts"];
const client = [...start, "cli/session/connection.ts"];
const schemas = [
  "api/client/response-decoder.ts",
  "api/contract/workloads/services.ts",
  "api/contract/network/firewall.ts",
  "api/contract/network/connectivity.ts",
];

/** The entry modules of the work that must load no more than it uses. */
const uses = {
  up: [
    ...client,
    ...schemas,
    "cli/commands/deploy/up.ts",
    "client/deploy/takeover/deploy-steps.ts",
  ],
  start,
  client,
  list: [...client, "cli/commands/observe/list.ts"],
  scale: [...client, "cli/commands/deploy/lifecycle.ts"],
  compose: ["compose/parse-manifest.ts"],
  yaml: ["compose/load/yaml-limits.ts", "compose/schema/deploy-keys.ts"],
  schemas,
  gitops: ["automation/gitops/render/io/render-compose.ts"],
  daemon: [
    ...start,
    "daemon/run-daemon.ts",
    "agent/runtime/io/docker/docker-runtime.ts",
    "features/takeover/io/survey.ts",
  ],
  proxy: ["proxy/io/proxy-process.ts"],
};

/**
 * Gives the modules of `up` one chunk for each combination of uses. A module has at least the uses
 * of its importers, so the chunks form no cycle.
 */
export function createCommandGroups(): CodeSplittingGroup[] {
  let usesByModule: ReadonlyMap<string, readonly string[]> | undefined;
  // A group also takes the imports that no earlier group has, so the most used modules go first.
  const useCounts = Object.keys(uses)
    .map((_, i) => i + 1)
    .reverse();
  return useCounts.map((useCount) => ({
    debugName: `modules with ${useCount} uses`,
    name: (id, graph) => {
      usesByModule ??= findUses(graph);
      const names = usesByModule.get(id) ?? [];
      return names.includes("up") && names.length === useCount ? names.join("-") : null;
    },
  }));
}

function findUses(graph: ChunkingContext): ReadonlyMap<string, readonly string[]> {
  const usesByModule = new Map<string, readonly string[]>();
  for (const [name, entries] of Object.entries(uses)) {
    const reached = new Set(entries.map((path) => join(root, "src", path)));
    for (const id of reached) {
      usesByModule.set(id, [...(usesByModule.get(id) ?? []), name]);
      for (const imported of graph.getModuleInfo(id)?.importedIds ?? []) reached.add(imported);
    }
  }
  return usesByModule;
}
