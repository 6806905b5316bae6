import type { ServiceView } from "../../api/contract/index.ts";
import { formatCause } from "../../features/services/io/rollout/rollout-failures.ts";
import type { Session } from "../session/session.ts";

/** A node that could not start a service, with the error of its last attempt. */
export type FailedStart = {
  readonly node: string;
  readonly service: string;
  readonly message: string;
};

/**
 * Finds nodes that failed to start these services and run none of their tasks. Other nodes took
 * over, so a full disk or a missing driver would otherwise go unnoticed.
 */
export async function findFailedStarts(
  { client, signal }: Session,
  services: readonly ServiceView[],
  since: Date,
): Promise<readonly FailedStart[]> {
  const failed = new Map<string, FailedStart>();
  for (const { namespace, name: service } of services) {
    const filter = { type: "Warning", reason: "StartFailed" } as const;
    const query = { namespace, object: service, ...filter, since: since.toISOString(), limit: 100 };
    const { events } = await client.call("listEvents", { query, signal });
    if (events.length === 0) continue;
    const tasks = await client.call("listTasks", { query: { namespace, service }, signal });
    const running = new Set(
      tasks.flatMap(({ status, node }) => (status === "running" && node !== null ? [node] : [])),
    );
    for (const event of events) {
      const { node } = event;
      if (node === null || running.has(node)) continue;
      failed.set(`${service} ${node}`, { node, service, message: formatCause(event) });
    }
  }
  return [...failed.values()];
}
