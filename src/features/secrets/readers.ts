import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  findVersion,
  referencesOf,
  type Task,
  templateOf,
} from "../../model/state/index.ts";

/** Whether a container of it may still be started. */
export function isAtWork(task: Task | undefined): boolean {
  return task?.desired === "running" && task.result === undefined;
}

/** The keys, as the log has them, of all envelopes that a node may open without being a voter. */
export function keysNeededOn(state: ClusterState, node: NodeId): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const task of state.tasks.values()) {
    if (task.nodeId !== node || !isAtWork(task)) continue;
    const spec = state.services.get(task.service)?.spec;
    const template = templateOf(state, task);
    if (spec === undefined || template === undefined) continue;
    // The image of a successor is pulled before that has a task.
    const ahead = referencesOf(spec.namespace, spec.template).filter(
      ({ kind }) => kind === "login",
    );
    for (const reference of [...referencesOf(spec.namespace, template), ...ahead]) {
      const body = findVersion(state, reference)?.body;
      if (body?.kind === "sealed") keys.add(body.key);
    }
  }
  // Every machine serves every host name.
  for (const { record } of state.https?.hosts.values() ?? []) {
    if (record.certificate) keys.add(record.certificate.key.key);
  }
  if (state.https?.tickets) keys.add(state.https.tickets.key.key);
  return keys;
}
