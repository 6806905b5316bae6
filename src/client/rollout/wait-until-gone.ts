import { setTimeout as sleep } from "node:timers/promises";
import { ignoreCodes, pluralize } from "../../lib/index.ts";
import { isHalted } from "../../model/spec/service-queries.ts";
import { awaitAccepted } from "./await-accepted.ts";
import type { RolloutContext } from "./context.ts";
import { ClientError } from "./errors.ts";

const pollMs = 250;
const terminalStatuses = new Set(["completed", "failed"]);

type TaskQuery = { readonly namespace: string; readonly service?: string };

/**
 * Waits until no reachable node runs a removed task. Ignores the tasks of a service that is
 * deployed again meanwhile.
 */
export async function waitUntilGone(context: RolloutContext, query: TaskQuery): Promise<void> {
  await waitForTasks(context, query, async (tasks) =>
    tasks.filter(({ desired }) => desired === "stopped"),
  );
}

/**
 * Waits until a stopped service has no tasks, or a job with a suspended schedule only finished ones.
 *
 * @throws ClientError `conflict` if it is started again
 */
export async function waitUntilStopped(
  context: RolloutContext,
  query: Required<TaskQuery>,
): Promise<void> {
  const { namespace, service: name } = query;
  await waitForTasks(context, query, async (tasks) => {
    if (tasks.length === 0) return tasks;
    const spec = await findSpec(context, query);
    // Removing the service also stops its tasks.
    if (spec !== undefined && !isHalted(spec)) {
      const message = `${namespace}/${name} was started again while it was being stopped. See: skein ls`;
      throw new ClientError("conflict", message);
    }
    // The scheduler stops tasks one by one, so wait for all of them. A job keeps its earlier runs.
    return spec?.schedule ? tasks.filter(({ status }) => !terminalStatuses.has(status)) : tasks;
  });
}

async function findSpec({ client, signal }: RolloutContext, query: Required<TaskQuery>) {
  const params = { namespace: query.namespace, name: query.service };
  const service = await client
    .call("getService", { params, signal })
    .catch(ignoreCodes("not_found"));
  return service?.spec;
}

type Task = { readonly status: string; readonly desired: string };

async function waitForTasks(
  context: RolloutContext,
  query: TaskQuery,
  selectAwaited: (tasks: readonly Task[]) => Promise<readonly Task[]>,
): Promise<void> {
  const { client, signal } = context;
  let shown = -1;
  await awaitAccepted(signal, async () => {
    for (;;) {
      const tasks = await client.call("listTasks", { query, signal });
      const awaited = await selectAwaited(tasks.filter((task) => task.status !== "unknown"));
      if (awaited.length === 0) return;
      // Finished tasks, such as a job's earlier runs, only await cleanup.
      const left = awaited.filter(({ status }) => !terminalStatuses.has(status)).length;
      if (left !== shown && left > 0) context.note(`stopping ${pluralize(left, "task")} …\n`);
      shown = left;
      await sleep(pollMs, undefined, { signal });
    }
  });
}
