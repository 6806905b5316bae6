import { nodeId, serviceKey, taskId } from "../src/lib/index.ts";
import type { ServiceSpec, TaskTemplate } from "../src/model/spec/index.ts";
import { stateBeforeBootstrap } from "../src/model/state/cluster-state.ts";
import { encodeState } from "../src/model/state/fsm/snapshot.ts";
import { minClusterVersion } from "../src/model/state/fsm/upgrade-path.ts";
import type { ClusterNode, ClusterState, Task } from "../src/model/state/index.ts";
import {
  ClusterStore,
  type Command,
  emptyClusterState,
  maxClusterVersion,
  preview,
} from "../src/model/state/index.ts";
import { withRecords } from "../src/model/state/volumes/storage-changes.ts";
import { allStorageMounts } from "../src/model/state/volumes/storage-mounts.ts";

/** Builders for test data with defaults, so that a test states only what matters to it. */

export function template(overrides: Partial<TaskTemplate> = {}): TaskTemplate {
  return {
    image: "web:1",
    environment: {},
    labels: {},
    exposedPorts: [80],
    hostPorts: [],
    mounts: [],
    init: false,
    readOnlyRoot: false,
    capAdd: [],
    capDrop: [],
    limits: {},
    reservations: {},
    restart: { condition: "any", delayMs: 0, windowMs: 0 },
    stopGracePeriodMs: 10_000,
    ...overrides,
  };
}

export function serviceSpec(overrides: Partial<ServiceSpec> = {}): ServiceSpec {
  return {
    namespace: "shop",
    name: "web",
    labels: {},
    mode: { kind: "replicated", replicas: 3 },
    template: template(),
    ports: [],
    ingress: [],
    update: {
      parallelism: 1,
      delayMs: 0,
      order: "start-first",
      monitorMs: 5_000,
      failureAction: "pause",
      maxFailureRatio: 0,
    },
    placement: { constraints: [] },
    ...overrides,
  };
}

export function clusterNode(name: string, overrides: Partial<ClusterNode> = {}): ClusterNode {
  return {
    id: nodeId(name),
    name,
    address: `${name}:7946`,
    labels: {},
    eligibility: "active",
    admittedAtMs: 0,
    ...overrides,
  };
}

export function task(overrides: Partial<Task> = {}): Task {
  return {
    id: taskId("t1"),
    service: serviceKey("shop", "web"),
    slot: 1,
    revision: 1,
    nodeId: nodeId("n1"),
    desired: "running",
    reason: "test",
    createdAtMs: 0,
    ...overrides,
  };
}

/** A scheduler command that contains only the given changes. */
export function updateTasks(
  changes: Partial<Extract<Command, { readonly kind: "update_tasks" }>> = {},
): Command {
  return {
    kind: "update_tasks",
    basedOn: {},
    create: [],
    stop: [],
    forget: [],
    rollouts: [],
    ...changes,
  };
}

/** Applies commands in order, starting at index `from.index + 1`. */
export const bootstrap = {
  kind: "bootstrap",
  clusterId: "c1",
  node: clusterNode("n1"),
  rules: maxClusterVersion,
} as const;

/** Takes the state of any earlier release to this one's version. */
export const upgrade = [minClusterVersion, maxClusterVersion].map(
  (rules) => ({ kind: "raise_rules", rules }) as const,
);

export function applyAll(
  commands: readonly Command[],
  from: ClusterState = emptyClusterState,
): ClusterState {
  return commands.reduce((state, command) => preview(state, command).state, from);
}

/** A store at this release's cluster version, without a bootstrap in its log. */
export function createStore(): ClusterStore {
  const store = new ClusterStore();
  store.restore(encodeState(emptyClusterState), 0);
  return store;
}

/** Records that a node has the data of a volume for one slot. */
export function withVolumeData(
  state: ClusterState,
  name: string,
  slot: number,
  node: string,
): ClusterState {
  const users = allStorageMounts(state)
    .filter((mount) => mount.name === name && mount.slot === slot)
    .map(({ service }) => service);
  const location = { slot, nodeId: nodeId(node), nodeName: node, users, hasData: true };
  return withRecords(state, [[name, { kind: "volume", locations: [location] }]]);
}

/** A cluster of these nodes, as after a bootstrap and joins. */
export function clusterOf(...names: readonly string[]): ClusterState {
  return clusterAtVersion(maxClusterVersion, ...names);
}

/** Only for state that an earlier release leaves behind: frozen rules apply its commands. */
export function clusterAtVersion(rules: number, ...names: readonly string[]): ClusterState {
  const nodes = new Map(names.map((name) => [nodeId(name), clusterNode(name)]));
  return { ...applyAll([{ ...bootstrap, rules }], stateBeforeBootstrap), nodes };
}
