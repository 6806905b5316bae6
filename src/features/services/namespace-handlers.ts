// API handlers that list namespaces, set quotas, and remove namespaces and services.

import { versionPrecondition } from "../../api/contract/common/expected-versions.ts";
import { ApiError } from "../../api/contract/problem.ts";
import type { KeptVolume, NamespaceView } from "../../api/contract/workloads/namespaces.ts";
import {
  commit,
  commitOrQueue,
  type QueueableRequest,
  type SubmitOrQueue,
} from "../../api/server/commit.ts";
import type { CallerContext, Handlers } from "../../api/server/handler.ts";
import { checkAdmission } from "../../api/server/rbac/admission.ts";
import { anyRequest, namespaceDeployer, unfiltered } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { mountsOf } from "../../model/spec/index.ts";
import { isExpiredJob } from "../../model/state/alert-record.ts";
import { sourcesOfNamespace } from "../../model/state/automation/source-grant.ts";
import { isNamespaceUnused } from "../../model/state/fsm/apply-namespaces.ts";
import {
  type ClusterState,
  type Command,
  compareText,
  computeNamespaceUsage,
  expandVolumeName,
  type NamespaceQuota,
  nodeName,
  serviceKeyOf,
  servicesIn,
  statusOf,
  tasksOf,
  volumeLocationNodes,
} from "../../model/state/index.ts";
import { listAllHooks } from "../../model/state/migrations.ts";
import {
  namespacesWithObjects,
  type ObjectName,
  recordsOf,
} from "../../model/state/objects/stored-object.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { listKeptStorage } from "./kept-storage.ts";

/** Makes sure that a Kubernetes workload's claims outlast it, or throws. */
export type KeepClaims = (workload: ObjectName, caller: CallerContext) => Promise<void>;

type Deps = FactsSource &
  Pick<NodeContext, "submit"> & { readonly change: SubmitOrQueue; readonly keepClaims: KeepClaims };

export const namespaceHandlers: Handlers<"namespaces", Deps> = {
  listNamespaces: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterByNamespace },
    handle: async (_, { facts }) => namespaceViews(facts().state),
  },
  setQuota: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit, facts }) => {
      const { namespace } = request.params;
      const quota = Object.fromEntries(
        Object.entries(request.body).filter(([, amount]) => amount !== undefined),
      );
      await commit(submit, { kind: "set_quota", namespace, quota }, request);
      return namespaceView(facts().state, namespace);
    },
  },
  removeNamespace: {
    permission: {
      role: "deploy",
      authorize: ({ params: { namespace } }, scope) =>
        checkAdmission(scope, { kind: "remove_namespace", namespace }),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { namespace } = request.params;
      const { state } = deps.facts();
      const keys = servicesIn(state, namespace);
      if (isNamespaceUnused(state, namespace)) {
        throw new ApiError(
          "not_found",
          `Namespace "${namespace}" has no services and no quota. See: skein ns ls`,
        );
      }
      const result = await remove(deps, { kind: "remove_namespace", namespace }, keys, request);
      return {
        ...result,
        ...(sourcesOfNamespace(state, namespace).length > 0 && { isSourceRemoved: true }),
      };
    },
  },
  removeService: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, deps) => {
      const key = serviceKey(request.params.namespace, request.params.name);
      const { state } = deps.facts();
      if (!state.services.has(key) && !isExpiredJob(state, key)) {
        throw new ApiError("not_found", `Service ${key} not found. See: skein ls`);
      }
      const hooks = listAllHooks(state.services, key);
      const services = [key, ...hooks.map((hook) => serviceKeyOf(hook.spec))];
      const { version } = request.query;
      // A precondition has to name every service of the command.
      const hookVersions = hooks.map((hook) => [serviceKeyOf(hook.spec), hook.version] as const);
      const preconditions = versionPrecondition({
        [key]: version,
        ...(version !== undefined && Object.fromEntries(hookVersions)),
      });
      const command: Command = { kind: "remove_services", services, ...preconditions };
      return await remove(deps, command, services, request);
    },
  },
  removeServices: {
    permission: {
      role: "deploy",
      authorize: ({ body }, scope) => {
        for (const { namespace } of body.services) scope.requireNamespace(namespace);
      },
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const requested = request.body.services.map(({ namespace, name }) =>
        serviceKey(namespace, name),
      );
      const services = requested.filter((key) => deps.facts().state.services.has(key));
      if (services.length === 0) {
        throw new ApiError(
          "not_found",
          `None of these services exists: ${requested.join(", ")}. See: skein ls`,
        );
      }
      const preconditions = versionPrecondition(request.body.versions);
      return await remove(
        deps,
        { kind: "remove_services", services, ...preconditions },
        services,
        request,
      );
    },
  },
};

async function remove(
  { facts, change, keepClaims }: Deps,
  command: Command,
  keys: readonly ServiceKey[],
  request: QueueableRequest,
) {
  // A namespace with Kubernetes objects is never removed.
  for (const key of command.kind === "remove_services" ? keys : []) {
    const spec = facts().state.services.get(key)?.spec;
    if (spec?.owner) await keepClaims({ ...spec.owner, namespace: spec.namespace }, request);
  }
  const volumes = listKeptVolumes(facts().state, keys);
  const unnamedVolumesOn = nodesWithAnonymousVolumes(facts(), keys);
  const kept = listKeptStorage(facts().state, keys);
  return {
    index: await commitOrQueue(change, command, request),
    removed: [...keys],
    volumes,
    unnamedVolumesOn,
    ...kept,
  };
}

/** Lists the namespaces that have a service, a quota or an object. */
function namespaceViews(state: ClusterState): NamespaceView[] {
  const services = Map.groupBy(state.services, ([, { spec }]) => spec.namespace);
  const declared = recordsOf(state, "namespace")
    .values()
    .map(({ name }) => name);
  return [
    ...new Set([
      ...services.keys(),
      ...declared,
      ...namespacesWithObjects(state),
      ...state.quotas.keys(),
    ]),
  ]
    .sort(compareText)
    .map((namespace) => namespaceView(state, namespace, new Map(services.get(namespace))));
}

/** `services` must include those of the namespace. */
function namespaceView(
  state: ClusterState,
  namespace: string,
  services = state.services,
): NamespaceView {
  const quota: NamespaceQuota = state.quotas.get(namespace) ?? {};
  return {
    namespace,
    ...computeNamespaceUsage(services, namespace, state.nodes.size),
    quota,
  };
}

/** Lists the services' named volumes, and the nodes that hold or may hold their data. */
function listKeptVolumes(state: ClusterState, keys: readonly ServiceKey[]): KeptVolume[] {
  const nodes = new Map<string, Set<string>>();
  const nodesOf = (volume: string) => {
    const known = nodes.get(volume) ?? new Set<string>();
    nodes.set(volume, known);
    return known;
  };
  for (const key of keys) {
    const spec = state.services.get(key)?.spec;
    if (spec === undefined) continue;
    const tasks = tasksOf(state, key);
    for (const { kind, source } of mountsOf(spec.template)) {
      if (kind !== "volume" || source === undefined) continue;
      if (tasks.length === 0) nodesOf(expandVolumeName(source, spec, { slot: 1 }));
      for (const { id, slot, nodeId } of tasks) {
        const where = { slot, taskId: id, node: state.nodes.get(nodeId) };
        nodesOf(expandVolumeName(source, spec, where)).add(nodeName(state, nodeId));
      }
    }
  }
  for (const [volume, names] of nodes) {
    for (const nodeId of volumeLocationNodes(state, volume)) names.add(nodeName(state, nodeId));
  }
  return [...nodes]
    .sort(([a], [b]) => compareText(a, b))
    .map(([volume, names]) => ({ volume, nodes: [...names].sort(compareText) }));
}

function nodesWithAnonymousVolumes(
  { state, observations }: ClusterFacts,
  keys: readonly ServiceKey[],
): string[] {
  const names = keys
    .flatMap((key) => tasksOf(state, key))
    // A job's anonymous volumes are removed with it.
    .filter((task) => task.run === undefined && statusOf(observations, task)?.holdsVolumes === true)
    .map(({ nodeId }) => nodeName(state, nodeId));
  return [...new Set(names)].sort(compareText);
}
