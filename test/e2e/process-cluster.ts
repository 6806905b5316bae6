import type { Test } from "tap";
import type { DemoNode } from "../../scripts/demo/cluster.ts";
import { stopProcessesIn } from "../../scripts/demo/teardown.ts";
import type { NodeView } from "../../src/api/contract/index.ts";
import { shortDirectory } from "./directory.ts";
import { untilMembersReady } from "./readiness.ts";

/** A directory for daemons with the process runtime. They and their replicas end with the test. */
export function clusterDirectory(t: Test): string {
  const directory = shortDirectory(t);
  t.teardown(() => stopProcessesIn(directory));
  return directory;
}

/** Starts the nodes and waits until their cluster is ready. The first node creates the cluster. */
export async function startCluster(nodes: readonly DemoNode[]): Promise<void> {
  const [first, ...others] = nodes;
  if (first === undefined) throw new Error("a cluster needs at least one node");
  await first.start(undefined);
  await untilReady([first]);
  if (others.length > 0) await joinCluster([first], others);
}

/**
 * Joins the `newcomers` through the first of the `members`, and waits until all are ready. Returns
 * the join token.
 */
export async function joinCluster(
  members: readonly DemoNode[],
  newcomers: readonly DemoNode[],
): Promise<string> {
  const [seed] = members;
  if (seed === undefined) throw new Error("there is no member to join through");
  const { status, stdout, stderr } = await seed.skein("token", "create");
  if (status !== 0) throw new Error(`skein token create on ${seed.name}: ${stderr}`);
  const joining = { seed: `${seed.address}:7946`, token: stdout.trim() };
  await Promise.all(newcomers.map((node) => node.start(joining)));
  await untilReady([...members, ...newcomers]);
  return joining.token;
}

/** Waits until the cluster consists of the `nodes` and is ready: see `untilMembersReady`. */
export async function untilReady(nodes: readonly DemoNode[]): Promise<void> {
  await untilMembersReady(
    nodes.map((node) => ({
      name: node.name,
      listNodes: async () => (await node.get<readonly NodeView[]>("/v1/nodes")) ?? [],
    })),
  );
}
