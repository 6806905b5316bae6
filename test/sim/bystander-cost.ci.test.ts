import t from "tap";
import { measureBystander } from "../../sim/traffic/bystander.ts";

for (const nodes of [5, 10, 20]) {
  t.test(`a replaced task costs an uninvolved node little among ${nodes} nodes`, async (t) => {
    const { worker, server } = await measureBystander(nodes);
    for (const kind of ["passes", "tables", "acks"] as const) {
      t.ok(worker[kind] > 0 && worker[kind] <= 0.5, `a worker: ${worker[kind]} ${kind}`);
      // The new task starts, and the old one stops. A host process may connect to either.
      t.ok(server[kind] <= 3.25, `a server: ${server[kind]} ${kind}`);
    }
  });
}
