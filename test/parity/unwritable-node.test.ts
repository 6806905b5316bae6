// What happens to the tasks of a node whose disk takes no writes.

import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

function listNodes(web: Workload): string[] {
  return [...new Set(web.serving().map(({ nodeId }) => nodeId))].sort();
}

testParity([
  {
    situation: "the node gets no new tasks until it can write again",
    run: async (web) => {
      web.cluster.unwritable.add("n1");
      await web.deploy({ replicas: 3 });
      const unwritable = listNodes(web);
      web.cluster.unwritable.clear();
      await web.deploy({ replicas: 4 });
      return { unwritable, repaired: listNodes(web) };
    },
    expected: { unwritable: ["n2", "n3"], repaired: ["n1", "n2", "n3"] },
  },
  {
    situation: "an update does not stop a task whose successor could only run there",
    run: async (web) => {
      await web.deploy({ volume: "data" });
      for (const node of listNodes(web)) web.cluster.unwritable.add(node);
      const fewest = await web.deploy({ image: "web:2" });
      return { fewest, images: web.servingImages() };
    },
    expected: { fewest: 1, images: { "web:1": 1 } },
  },
]);
