import { setTimeout as sleep } from "node:timers/promises";
import type { Test } from "tap";
import type { DemoNode } from "../../scripts/demo/cluster.ts";
import { stopProcessesIn } from "../../scripts/demo/teardown.ts";
import type { NodeView } from "../../src/api/contract/index.ts";
import { shortDirectory } from "./directory.ts";

/** A directory for daemons with the process runtime. They and their replicas end with the test. */
export function clusterDirectory(t: Test): string {
  const directory = shortDirectory(t);
  t.teardown(() => stopProcessesIn(directory));
  return directory;
}

export async function until(what: string, test: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + 100_000;
  while (!(await test())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for: ${what}`);
    await sleep(100);
  }
}

/** Whether every node sees all of them as ready voters. */
export async function areAllVoters(nodes: readonly DemoNode[]): Promise<boolean> {
  const lists = await Promise.all(nodes.map((node) => node.get<readonly NodeView[]>("/v1/nodes")));
  return lists.every((list = []) => {
    const voters = list.filter(
      ({ status, role }) => status === "ready" && (role === "leader" || role === "voter"),
    );
    return voters.length === nodes.length;
  });
}

/** Starts the first node, joins the others to it and waits until all vote. */
export async function formCluster(first: DemoNode, others: readonly DemoNode[]): Promise<void> {
  await first.start(undefined);
  const token = (await first.skein("token", "create")).stdout.trim();
  await Promise.all(others.map((node) => node.start({ seed: `${first.address}:7946`, token })));
  await until("all nodes vote", () => areAllVoters([first, ...others]));
}
