// Warns that stopped or removed tasks may still run on unreachable nodes.

import type { Session } from "../session/session.ts";

/** Without `name`, the whole namespace. */
export type Stopped = { readonly namespace: string; readonly name?: string };

/** Names every unreachable node, because the cluster forgets the tasks of a failed one. */
export async function warnOfSilentNodes(
  { client, signal, note }: Session,
  stopped: readonly Stopped[],
): Promise<{ readonly haveAllAnswered: boolean }> {
  if (stopped.length === 0) return { haveAllAnswered: true };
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
    const who = status === "ready" ? `the container engine of ${name}` : name;
    const which = [...new Set(left.map((task) => `${task.namespace}/${task.name}`))].join(", ");
    const tasksThere = which === "" ? "Any tasks that it had" : `Its tasks (${which})`;
    note(
      `warning: ${who} is not responding. ${tasksThere} may still run and serve traffic; stops take effect when it returns. See: skein node ls\n`,
    );
  }
  const areReady = nodes.length > 0 && nodes.every(({ status }) => status === "ready");
  return { haveAllAnswered: areReady && unknown.length === 0 };
}
