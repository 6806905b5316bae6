import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import { RemovalNotifier } from "../../../../src/proxy/io/mesh/removal-teller.ts";
import { emptyRouteTable } from "../../../../src/proxy/route-table.ts";

t.test(
  "the notifier retries with backoff until confirmed, and sends again for a new removal",
  async (t) => {
    let nowMs = 0;
    let isThere = false;
    const told: string[] = [];
    const teller = new RemovalNotifier({
      notify: async ({ nodeId }, removedNodes) => {
        told.push(`${nodeId} at ${nowMs}: ${removedNodes.join()}`);
        if (!isThere) throw new Error("no answer");
      },
      nowMs: () => nowMs,
    });
    const unattendedNodes = [{ nodeId: nodeId("n2"), host: "n2", port: 7946 }];
    const table = { ...emptyRouteTable, unattendedNodes, removedNodes: [nodeId("n3")] };
    const passTo = async (ms: number) => {
      for (; nowMs < ms; nowMs += 1_000) {
        teller.retry();
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    teller.apply(table);
    await passTo(20_000);
    isThere = true;
    await passTo(100_000);
    t.strictSame(told.splice(0), [
      "n2 at 0: n3",
      "n2 at 5000: n3",
      "n2 at 15000: n3",
      "n2 at 35000: n3",
    ]);
    teller.apply(table);
    teller.apply({ ...table, removedNodes: [nodeId("n3"), nodeId("n4")] });
    t.strictSame(told, ["n2 at 100000: n3,n4"]);
    teller.apply(emptyRouteTable);
    await passTo(200_000);
    t.equal(told.length, 1, "a node whose daemon is back gets no notice");
  },
);
