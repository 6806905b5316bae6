// Detects settings that will not work. The leader records those that follow from one Kubernetes
// document. The others depend on the rest of the cluster, and are derived here.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { splitServiceKey } from "../../lib/index.ts";
import { filterIndex } from "../../lib/map-index.ts";
import { hostRouteName } from "../../model/spec/network/ingress-patterns.ts";
import { hasMemoryLimit } from "../../model/spec/pod.ts";
import {
  type ClusterState,
  nodeName,
  sameValue,
  type Task,
  tasksOnNode,
} from "../../model/state/index.ts";
import { podIdentity } from "../../model/state/objects/pod-identity.ts";
import { listSelecting } from "../../model/state/objects/selecting-records.ts";
import {
  describeObject,
  findObject,
  objectKey,
  recordsOf,
  type StoredObject,
} from "../../model/state/objects/stored-object.ts";
import { directions } from "../../model/state/policies/policy-record.ts";
import { limitsTraffic } from "../../model/state/policies/task-policy.ts";
import { activeRules, resolveRules } from "../../model/state/routes/active-rules.ts";
import { isPlaceholder, placeholderLabel } from "../../model/state/routes/placeholders.ts";
import { rulesWithUsersSecret, usersSecretOf } from "../../model/state/routes/users-secrets.ts";
import { findValueSet } from "../../model/state/secrets/value-sets.ts";
import { describeAction } from "./actions.ts";
import { type AlertCandidate, objectSubject, serviceSubject } from "./alert.ts";
import type { AlertContext, EvaluatedService } from "./context.ts";

type Problem = { readonly object: StoredObject; readonly text: string };

/** The objects of one deploy arrive in any order. */
const settleMs = 30_000;
const maxListed = 5;

const withProblems = filterIndex<string, StoredObject>(({ problems }) => problems !== undefined);
const cache = new WeakMap<ClusterState, readonly Problem[]>();

export function detectObjectAlerts(context: AlertContext): readonly AlertCandidate[] {
  const { state } = context;
  const { objects } = state;
  if (objects === undefined) return [];
  const ofObjects = cache.getOrInsertComputed(state, () => [
    ...[...withProblems(objects).values()].flatMap(listRecorded),
    ...listHiddenRules(state),
    ...listMissingUsers(state),
    ...listUnpublishedPorts(state),
  ]);
  const byObject = Map.groupBy([...ofObjects, ...listPolicyGaps(context)], ({ object }) => object);
  return [...byObject].map(([object, problems]) => {
    return {
      ...objectSubject(object, "setting_ignored"),
      severity: "warning",
      tasks: 0,
      sinceMs: undefined,
      delayMs: object.problems ? 0 : settleMs,
      ...describeProblems(object, problems),
      actions: [describeAction(object)],
    };
  });
}

function describeProblems(object: StoredObject, problems: readonly Problem[]) {
  if (isPlaceholder(object))
    return {
      cause: `The ${describeObject(object)} is a placeholder that serves nobody, in place of a restricted object that was ${object.labels[placeholderLabel]}.`,
      remedy: "Apply a valid object in its place. To lift the restriction, delete the placeholder.",
    };
  const texts = [...new Set(problems.map(({ text }) => text))].slice(0, maxListed);
  return {
    cause: `The ${describeObject(object)} will not work as written: ${texts.join("; ")}.`,
    remedy: "Change or remove the setting, and apply the object again.",
  };
}

export function detectIgnoredAllowList({
  key,
  service,
}: EvaluatedService): readonly AlertCandidate[] {
  const { network, template } = service.spec;
  if (network?.allow === undefined || template.networkMode !== "host") return [];
  return [
    {
      ...serviceSubject(key, "setting_ignored"),
      severity: "warning",
      tasks: 0,
      sinceMs: undefined,
      cause: "The service listens on its host's addresses, which x-network.allow does not protect.",
      remedy: "Remove network_mode, or replace x-network.allow with rules of the host's firewall.",
      actions: [],
    },
  ];
}

/** The scheduler uses such a node only if no other can take the task. */
export function detectIgnoredMemoryLimit(
  { state, observations }: AlertContext,
  { key, service, taskObservations }: EvaluatedService,
): readonly AlertCandidate[] {
  const unlimited = taskObservations.filter(
    ({ task }) => shouldRun(task) && observations.reports.get(task.nodeId)?.lacksMemoryLimits,
  );
  if (unlimited.length === 0 || !hasMemoryLimit(service.spec.template)) return [];
  const nodes = [...new Set(unlimited.map(({ task }) => nodeName(state, task.nodeId)))].sort();
  return [
    {
      ...serviceSubject(key, "setting_ignored", "memory"),
      severity: "warning",
      tasks: unlimited.length,
      sinceMs: undefined,
      cause: `The service runs without its memory limit on ${nodes.join(", ")}, whose kernel has no memory controller.`,
      remedy:
        "Add cgroup_enable=memory to the kernel's command line, on Raspberry Pi OS in /boot/firmware/cmdline.txt, and reboot.",
      actions: [],
    },
  ];
}

function listRecorded(object: StoredObject): readonly Problem[] {
  return (object.problems ?? []).map((text) => ({ object, text }));
}

/** The rival is not named, since it may be in another namespace. */
function* listHiddenRules(state: ClusterState): Iterable<Problem> {
  const active = activeRules(state);
  for (const object of recordsOf(state, "route").values()) {
    for (const rule of resolveRules(state, object)) {
      const winner = active.get(hostRouteName(rule));
      if (winner === undefined || objectKey(winner.object) === objectKey(object)) continue;
      // A default backend is meant to give way, and the proxy redirects to HTTPS by itself.
      if (rule.isFallback || !rule.targets.some(({ backend }) => backend)) continue;
      const isDuplicate =
        winner.object.namespace === object.namespace && sameValue(winner.targets, rule.targets);
      if (isDuplicate) continue;
      const text = `spec.rules: an older ${winner.object.kind} gets the requests for ${hostRouteName(rule)}`;
      yield { object, text };
    }
  }
}

function* listMissingUsers(state: ClusterState): Iterable<Problem> {
  for (const rule of rulesWithUsersSecret(state).values()) {
    const secret = usersSecretOf(rule);
    const object = findObject(state, rule.object);
    if (secret === undefined || object === undefined) continue;
    const keys = findValueSet(state, secret)?.record.keys ?? [];
    if (secret.key === undefined ? keys.length > 0 : keys.includes(secret.key)) continue;
    const content = secret.key === undefined ? "a key for each user" : `the key ${secret.key}`;
    const text = `auth-secret: nobody is admitted until the ${describeObject(secret)} exists and has ${content}`;
    yield { object, text };
  }
}

function* listUnpublishedPorts(state: ClusterState): Iterable<Problem> {
  for (const object of recordsOf(state, "frontend").values()) {
    for (const { port, protocol, publication } of object.record.ports) {
      if (publication !== "requested") continue;
      const text = `spec.ports: ${port}/${protocol} is not published, because it is taken or reserved`;
      yield { object, text };
    }
  }
}

/** Such pods started before the policy existed, since the scheduler avoids these nodes. */
function* listPolicyGaps({ state, observations }: AlertContext): Iterable<Problem> {
  for (const node of state.nodes.values()) {
    if (!observations.reports.get(node.id)?.lacksPodFilter) continue;
    const text = `spec: ${node.name} cannot enforce it, so the pods there are not protected`;
    for (const task of tasksOnNode(state, node.id)) {
      for (const object of listLimitingPolicies(state, task)) yield { object, text };
    }
  }
}

function listLimitingPolicies(state: ClusterState, task: Task): readonly StoredObject[] {
  const labels = podIdentity(state, task)?.labels;
  if (labels === undefined || task.desired !== "running" || task.result) return [];
  const { namespace } = splitServiceKey(task.service);
  return listSelecting(state, "policy", { namespace, labels }).filter(({ record }) =>
    directions.some((direction) => limitsTraffic(record[direction])),
  );
}
