import t from "tap";
import { measureJoin } from "../../sim/traffic/measure.ts";
import { notFull } from "../tier.ts";

const smallest = 8;
const baseline = await measureJoin(smallest);
/** Eight links, three peers that it probes, three that probe it, and up to two sources. */
const maxConnectionsWithoutFullMesh = 16;

t.test(`a join opens one connection to each of ${smallest} nodes`, async (t) => {
  t.equal(baseline.connections, smallest);
  t.ok(baseline.messagesPerNode > 0, "its messages are counted");
});

for (const [nodes, maxConnections, skip = false] of [
  [16, 16, false],
  [32, maxConnectionsWithoutFullMesh, false],
  [100, maxConnectionsWithoutFullMesh, notFull],
] as const) {
  t.test(
    `a join costs each of ${nodes} nodes no more than each of ${smallest}`,
    { skip },
    async (t) => {
      const { messagesPerNode, connections } = await measureJoin(nodes);
      const growth = messagesPerNode / baseline.messagesPerNode;
      t.ok(growth <= 1.25, `${messagesPerNode} messages per node, ${growth} times as many`);
      t.ok(connections <= maxConnections, `${connections} new connections in the cluster`);
    },
  );
}
