import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import { RemovalNotifier } from "../../../../src/proxy/io/mesh/removal-notifier.ts";

t.test(
  "the notifier retries with backoff until confirmed, and sends again for a new removal",
  async (t) => {
    let nowMs = 0;
    let isReachable = false;
    const sent: string[] = [];
    const notifier = new RemovalNotifier({
      notify: async ({ nodeId }, removedNodes) => {
        sent.push(`${nodeId} at ${nowMs}: ${removedNodes.join()}`);
        if (!isReachable) throw new Error("no answer");
      },
      nowMs: () => nowMs,
    });
    const unattendedNodes = [{ nodeId: nodeId("n2"), host: "n2", port: 7946 }];
    const table = { unattendedNodes, removedNodes: [nodeId("n3")] };
    const advanceTo = async (ms: number) => {
      for (; nowMs < ms; nowMs += 1_000) {
        notifier.retry();
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    notifier.apply(table);
    await advanceTo(20_000);
    isReachable = true;
    await advanceTo(100_000);
    t.strictSame(sent.splice(0), [
      "n2 at 0: n3",
      "n2 at 5000: n3",
      "n2 at 15000: n3",
      "n2 at 35000: n3",
    ]);
    notifier.apply(table);
    notifier.apply({ ...table, removedNodes: [nodeId("n3"), nodeId("n4")] });
    t.strictSame(sent, ["n2 at 100000: n3,n4"]);
    notifier.apply({});
    await advanceTo(200_000);
    t.equal(sent.length, 1, "a node whose daemon is back gets no notice");
  },
);
