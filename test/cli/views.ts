import type { NodeDetail, ServiceView, TaskView } from "../../src/api/contract/index.ts";
import type { TakeoverPlan } from "../../src/api/contract/storage/takeover.ts";
import type { Session } from "../../src/cli/session/session.ts";
import { currentRelease } from "../../src/lib/releases.ts";
import { serviceSpec } from "../builders.ts";

/** Builds the API view of a service with no running task. */
export function serviceView(overrides: Partial<ServiceView> = {}): ServiceView {
  return {
    namespace: "shop",
    name: "web",
    mode: "replicated",
    desired: 2,
    running: 0,
    updated: 0,
    completed: 0,
    stopping: 0,
    revision: 1,
    version: 1,
    standby: 0,
    conditions: [],
    pauseCause: null,
    rollout: "normal",
    image: "web:1",
    endpoints: [],
    pending: [],
    createdAt: "1970-01-01T00:00:00Z",
    updatedAt: "1970-01-01T00:00:00Z",
    spec: serviceSpec(),
    job: null,
    ...overrides,
  };
}

/** Builds the view of a starting task of that service. */
export function taskView(overrides: Partial<TaskView> = {}): TaskView {
  return {
    id: "t1",
    name: "web.1",
    namespace: "shop",
    service: "web",
    slot: 1,
    revision: 1,
    desired: "running",
    status: "starting",
    phase: "Pending",
    run: null,
    placement: "",
    createdAtIndex: 1,
    health: "none",
    isStandby: false,
    hasUnnamedVolumes: false,
    restarts: 0,
    node: "n1",
    nodeId: "n1",
    image: "web:1",
    containerId: null,
    containers: [],
    ports: [],
    exitCode: null,
    message: "",
    reason: "",
    createdAt: "1970-01-01T00:00:00Z",
    ...overrides,
  };
}

/** Builds the view of an empty, drained node. */
export function nodeDetail(overrides: Partial<NodeDetail> = {}): NodeDetail {
  return {
    id: "n1",
    name: "n1",
    status: "ready",
    eligibility: "drain",
    role: "voter",
    isSelf: false,
    tasks: 0,
    cpu: { capacityMillis: 4_000, reservedMillis: 0, usedMillis: null },
    memory: { capacityBytes: 2 ** 30, reservedBytes: 0, usedBytes: null },
    disk: null,
    address: "n1:7946",
    labels: {},
    version: "0.0.0",
    runtime: "memory",
    platform: "linux/amd64",
    admittedAt: "1970-01-01T00:00:00Z",
    lastSeenAt: null,
    feeder: null,
    isDialOutOnly: false,
    logIndex: null,
    digest: null,
    taskList: [],
    pending: [],
    ...overrides,
  };
}

/** Builds the status of a three-node cluster, with the fields that a waiting client reads. */
export function statusWith({
  hasQuorum,
  votersAlive = hasQuorum ? 3 : 1,
}: {
  readonly hasQuorum: boolean;
  readonly votersAlive?: number;
}) {
  return {
    ...{
      version: `${currentRelease}.0`,
      clusterId: "c",
      node: { id: "n1", name: "n1" },
      leader: null,
      term: 1,
    },
    ...{ commitIndex: 1, appliedIndex: 1, services: 1, tasks: { desired: 1, running: 1 } },
    ...{ nodes: { total: 3, alive: votersAlive }, quorum: { hasQuorum, votersAlive, voters: 3 } },
  };
}

/** Creates a session that discards all output. */
export function quietSession(client: Session["client"], overrides: Partial<Session> = {}): Session {
  // A client that a test has made up validates nothing anyway.
  client.withoutValidation ??= () => client;
  return {
    client,
    output: "table",
    environment: {},
    workingDirectory: "/",
    namespace: undefined,
    print: () => undefined,
    note: () => undefined,
    setExitCode: () => undefined,
    now: () => 0,
    signal: new AbortController().signal,
    ...overrides,
  };
}

export const nothingToTakeOver: TakeoverPlan = {
  steps: { isFromCompose: false, adoptions: [], aliases: [], containers: [] },
  directories: [],
  takenOver: [],
  behaviors: {},
  warnings: [],
};
