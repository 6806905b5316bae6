import t from "tap";
import type { NodeId } from "../../../../src/lib/index.ts";
import { KubeHarness } from "../harness.ts";
import { job, taskIds, template, workload } from "../workloads/manifests.ts";

const resources = { requests: { cpu: "1" } };

const interruptions: Record<string, (api: KubeHarness, nodeId: NodeId) => unknown> = {
  "a drain": ({ cluster }, nodeId) => cluster.drain(nodeId),
  downtime: ({ cluster }, nodeId) => cluster.setMember(nodeId, "failed"),
  "its node's removal": ({ cluster }, nodeId) => cluster.submit({ kind: "remove_node", nodeId }),
  preemption: (api, nodeName) => {
    api.cluster.setCapacity(nodeName, { cpuMillis: 1_000, memoryBytes: 2 ** 30 });
    const urgent = template({ resources }, { nodeName, priorityClassName: "system-node-critical" });
    return api.apply(workload("Deployment", { template: urgent }, { name: "urgent" }));
  },
};

for (const [name, interrupt] of Object.entries(interruptions)) {
  t.test(`a Job with backoffLimit 0 gets no second pod after ${name}`, async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(
      job({ backoffLimit: 0, template: template({ resources }, { restartPolicy: "Never" }) }),
    );
    api.run(2_000);
    const seen = new Set(taskIds(api));
    for (const { nodeId } of api.cluster.state.tasks.values()) await interrupt(api, nodeId);
    const watch = () => {
      for (const { id, run } of api.cluster.state.tasks.values()) if (run) seen.add(id);
    };
    api.cluster.run(400_000, watch, 5_000);
    t.equal(seen.size, 1);
    t.equal((await api.get("Job", "web")).status.failed, name === "a drain" ? undefined : 1);
  });
}
