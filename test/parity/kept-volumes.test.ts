// Which volumes the nodes keep from the engine's prune commands.

import { listVolumesToKeep } from "../../src/model/state/volumes/kept-volumes.ts";
import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

/** Without the suffix that the volume of a claim has. */
function listKept({ api }: Workload): string[] {
  const { state } = api.deps.facts();
  return [...state.nodes.keys()]
    .flatMap((node) => listVolumesToKeep(state, node))
    .map((name) => name.replace(/^(default_data).*/, "$1"));
}

testParity([
  {
    situation: "a volume is kept while its service runs, and while it is scaled to zero",
    run: async (web) => {
      await web.deploy({ volume: "data" });
      const running = listKept(web);
      await web.deploy({ replicas: 0 });
      return { running, scaledDown: listKept(web) };
    },
    expected: { running: ["default_data"], scaledDown: ["default_data"] },
  },
  {
    situation: "a volume is kept while its task crashes",
    run: async (web) => {
      await web.deploy({ volume: "data", image: "crashes:1" });
      return listKept(web);
    },
    expected: ["default_data"],
  },
]);
