// Warns that stopped or removed tasks may still run on unreachable nodes.

import type { Session } from "../session/session.ts";

/** Without `name`, the whole namespace. */
export type StoppedScope = { readonly namespace: string; readonly name?: string };

/** Names every unreachable node, because the cluster forgets the tasks of a failed one. */
export async function warnOfUnreachableNodes(
  { client, signal, note }: Session,
  stopped: readonly StoppedScope[],
): Promise<{ readonly areAllReachable: boolean }> {
  if (stopped.length === 0) return { areAllReachable: true };
  const [nodes, tasks] = await Promise.all([
    client.call("listNodes", { signal }),
    client.call("listTasks", { query: {}, signal }),
    // Best effort: the change is already committed.
  ]).catch(() => [[], []] as const);
  const unknown = tasks.filter(
    (task) =>
      task.status === "unknown" &&
      stopped.some(
        ({ namespace, name = task.service }) =>
          namespace === task.namespace && name === task.service,
      ),
  );
  for (const { name, status } of nodes) {
    const left = unknown.filter(({ node, desired }) => node === name && desired === "stopped");
    if (status === "ready" && left.length === 0) continue;
    const subject = status === "ready" ? `the container engine of ${name}` : name;
    const taskNames = [...new Set(left.map((task) => `${task.namespace}/${task.name}`))].join(", ");
    const tasksThere = taskNames === "" ? "Any tasks that it had" : `Its tasks (${taskNames})`;
    note(
      `warning: ${subject} is not responding. ${tasksThere} may still run and serve traffic; stops take effect when it returns. See: skein node ls\n`,
    );
  }
  const areReady = nodes.length > 0 && nodes.every(({ status }) => status === "ready");
  return { areAllReachable: areReady && unknown.length === 0 };
}
