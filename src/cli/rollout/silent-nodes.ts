import type { Session } from "../session/session.ts";

/** Without a name: all of the namespace. */
export type Stopped = { readonly namespace: string; readonly name?: string };

/**
 * Says where what was stopped may still run. The cluster forgets the tasks of a machine that it has
 * given up, so every silent one is named.
 */
export async function warnOfSilentNodes(
  { client, signal, note }: Session,
  stopped: readonly Stopped[],
): Promise<{ readonly haveAllAnswered: boolean }> {
  if (stopped.length === 0) return { haveAllAnswered: true };
  const [nodes, tasks] = await Promise.all([
    client.call("listNodes", { signal }),
    client.call("listTasks", { query: {}, signal }),
    // The change stands without the answer.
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
      `warning: ${who} does not answer. ${tasksThere} may still run and serve; those that are to stop do so when it is back. See: skein node ls\n`,
    );
  }
  const areReady = nodes.length > 0 && nodes.every(({ status }) => status === "ready");
  return { haveAllAnswered: areReady && unknown.length === 0 };
}
