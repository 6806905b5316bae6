import t from "tap";
import { sampleService } from "../../../src/features/autoscale/sample.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { clusterWith, up, web, webIn } from "./services.ts";

t.test("sampleService sums the load of all nodes, and ignores other services", async (t) => {
  const state = clusterWith(up());
  const reports = new Map([reportEntry("n1", { tasks: [taskStatus({ taskId: task().id })] })]);
  const bystander = { concurrency: 500, cpuMillis: 9_000, isUsed: true, missing: "no proxy" };
  for (const usedOn of ["n1", "n2", "neither"]) {
    const on = (node: string, concurrency: number, cpuMillis: number) =>
      [
        nodeId(node),
        { "blog/web": bystander, [web]: { concurrency, cpuMillis, isUsed: node === usedOn } },
      ] as const;
    const loads = new Map([on("n1", 3, 700), on("n2", 11, 20)]);
    const round = { state, observations: { members: new Map(), reports }, reports: loads, atMs: 0 };
    const { load, isUsed, missing } = sampleService(round, webIn(state), [task()]);
    t.strictSame(
      [load, isUsed, missing],
      [{ concurrency: 14, cpuMillis: 720, memoryBytes: 0 }, usedOn !== "neither", undefined],
    );
  }
});
