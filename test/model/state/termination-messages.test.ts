import t from "tap";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import { decodeReport, encodeReport } from "../../../src/model/state/report-codec.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { exitedContainer } from "./exited-container.ts";

/** The messages as another node receives them. */
function gossip(messages: readonly string[], maxBytes?: number) {
  const report = new FakeCluster(["n1"]).observations.reports.get(nodeId("n1"));
  if (report === undefined) throw new Error("The node has no report");
  const tasks = messages.map(
    (message, index): TaskStatus => ({
      taskId: taskId(`t${index}`),
      phase: "failed",
      health: "none",
      restarts: 0,
      endpoints: [],
      hostPorts: [],
      message: "",
      sinceMs: 0,
      containers: [exitedContainer(message)],
    }),
  );
  const received = decodeReport(encodeReport({ ...report, tasks }, maxBytes), "n1");
  return received?.tasks.map(({ containers }) => containers?.[0]?.lifecycle?.exit?.message) ?? [];
}

t.test("a report shortens its longest termination messages, between characters", async (t) => {
  const long = "€".repeat(1_365);
  t.strictSame(gossip([long]), [long]);
  const received = gossip(["short", ...Array<string>(200).fill(long)]);
  t.strictSame([...new Set(received)], ["short", "€".repeat(85)]);
});

t.test("a report above its size limit has no termination messages", async (t) => {
  t.strictSame(gossip(["x".repeat(4_000)], 2_000), [undefined]);
});
