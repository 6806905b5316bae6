// Decides which secrets a node may decrypt: those that its tasks, backups and proxy need.

import type { NodeId } from "../../lib/index.ts";
import { fallbackReporters } from "../../model/state/automation/quorum-reporters.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { backupSecretsOn } from "../../model/state/backups/volume-backups.ts";
import {
  type ClusterState,
  findValueVersion,
  type Task,
  tasksOnNode,
  templateOf,
  templateValueReferences,
} from "../../model/state/index.ts";
import { activeRules } from "../../model/state/routes/active-rules.ts";
import { listUsersSecrets } from "../../model/state/routes/users-secrets.ts";
import { findValueSet, pullSecretsOf, setsReadBy } from "../../model/state/secrets/value-sets.ts";

/** Whether a container of the task may still be started. */
export function mayStartContainers(task: Task | undefined): boolean {
  return task?.desired === "running" && task.result === undefined;
}

/** Returns the sealed data keys of all envelopes that a node may open without being a voter. */
export function keysNeededOn(state: ClusterState, node: NodeId): ReadonlySet<string> {
  const keys = new Set<string>(
    listNeededSets(state, node).flatMap(
      (name) => findValueSet(state, name)?.record.sealedKey ?? [],
    ),
  );
  for (const task of tasksOnNode(state, node)) {
    if (!mayStartContainers(task)) continue;
    const spec = state.services.get(task.service)?.spec;
    const template = templateOf(state, task);
    if (spec === undefined || template === undefined) continue;
    // The next revision's image is pulled before it has a task.
    const nextLogins = templateValueReferences(spec.namespace, spec.template).filter(
      ({ kind }) => kind === "login",
    );
    for (const reference of [...templateValueReferences(spec.namespace, template), ...nextLogins]) {
      const body = findValueVersion(state, reference)?.body;
      if (body?.kind === "sealed") keys.add(body.key);
    }
  }
  for (const name of backupSecretsOn(state, node)) {
    const body = findValueVersion(state, { kind: "secret", name })?.body;
    if (body?.kind === "sealed") keys.add(body.key);
  }
  for (const key of listReceiverKeys(state, node)) keys.add(key);
  // Every node connects through the outbound proxy.
  for (const { credentials } of automationsOf(state, "settings"))
    if (credentials) keys.add(credentials.key);
  // Every node serves every host name.
  for (const { record } of state.https?.hosts.values() ?? []) {
    if (record.certificate) keys.add(record.certificate.key.key);
  }
  if (state.https?.tickets) keys.add(state.https.tickets.key.key);
  return keys;
}

function listReceiverKeys(state: ClusterState, node: NodeId): readonly string[] {
  const keys = automationsOf(state, "receiver").flatMap((each) => each.credentials?.key ?? []);
  return keys.length > 0 && fallbackReporters(state).includes(node) ? keys : [];
}

function listNeededSets(state: ClusterState, node: NodeId) {
  if (state.objects === undefined) return [];
  const ofPods = tasksOnNode(state, node)
    .filter(mayStartContainers)
    .flatMap((task) => {
      const spec = state.services.get(task.service)?.spec;
      const template = templateOf(state, task);
      if (spec === undefined || template?.sandbox === undefined) return [];
      const logins = [template, spec.template].flatMap((each) =>
        pullSecretsOf(state, spec.namespace, each),
      );
      return [...setsReadBy(spec.namespace, template), ...logins];
    });
  return [
    ...ofPods,
    ...listUsersSecrets(state),
    ...[...activeRules(state).values()].flatMap(({ tlsSecret }) => tlsSecret ?? []),
  ];
}
