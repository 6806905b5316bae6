import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

/** Evicts all pods at once, as `kubectl drain` does with those of a node. */
async function evictAll({ api }: Workload): Promise<readonly number[]> {
  const statuses: number[] = [];
  for (const pod of await api.list("Pod")) {
    const { status } = await api.request("POST", `${api.pathOf(pod)}/eviction`, { body: {} });
    statuses.push(status);
  }
  return statuses;
}

const needsBudget = {
  expected: [201, 201],
  reason: "as in Kubernetes, only a budget limits evictions, and a workload can have one",
  doc: "docs/kubernetes/workloads.md#compose-services",
};

testParity([
  {
    situation: "without a budget, an eviction spares the last of several replicas",
    run: async (web) => {
      await web.deploy({ replicas: 2 });
      return await evictAll(web);
    },
    expected: [201, 429],
    differences: { Deployment: needsBudget, StatefulSet: needsBudget },
  },
  {
    situation: "a single replica can be evicted",
    run: async (web) => {
      await web.deploy();
      return await evictAll(web);
    },
    expected: [201],
  },
]);
