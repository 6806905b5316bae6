import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";

/** The `skein.*` container labels, from which a restarted daemon adopts its containers. */
export const containerLabels = {
  clusterId: "skein.cluster",
  nodeId: "skein.node",
  taskId: "skein.task",
  service: "skein.service",
  slot: "skein.slot",
  revision: "skein.revision",
  /** The task's restart count when the container was created. */
  restarts: "skein.restarts",
  /** The container's name in its pod. Absent for a single-container task. */
  container: "skein.container",
  /** In a sandboxed pod: the restart count of the sandbox that it is, or runs in. */
  sandbox: "skein.sandbox",
  /** The path of the program through which all of its commands run. See `launcher.ts`. */
  launcher: "skein.launcher",
  /** The directory of the host below which its secret and config files are. Absent before 0.4. */
  secretFiles: "skein.secret-files",
  /** The named generic resources that it has claimed, as `KIND=NAME,…`. */
  resources: "skein.resources",
  /** Its task and namespace as JSON, for saving its log once the state no longer has them. */
  logOrigin: "skein.log-origin",
  /** Set by the runtime: the template's exposed ports, without those of the image. */
  exposedPorts: "skein.ports",
  /** Set by the runtime: identifies the data directory of the daemon that created it. */
  dataLocation: "skein.home",
  /** Set by the runtime: it has anonymous volumes that its successor inherits. */
  holdsVolumes: "skein.volumes",
  /** Set by the runtime on Podman: it mounts another container's anonymous volume by name. */
  borrowsVolume: "skein.borrows-volume",
  /** Set by the runtime: it uses the cluster's DNS resolver. */
  hasNames: "skein.names",
  /** Set by the runtime: its task's address, which it gets on its interface at each start. */
  address: "skein.address",
  /** Set by the runtime, with `address`: the address of the cluster's DNS resolver. */
  resolver: "skein.resolver",
  /** Its task mounts volumes of another service, by `volumes_from`. */
  hasVolumeSources: "skein.volumes-from",
  /** On a volume: it holds synced files, and its daemon deletes it when it is no longer needed. */
  fileSync: "skein.delivery",
} as const;

export function makeContainerLabels(fields: {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly taskId: TaskId;
  readonly service: ServiceKey;
  readonly slot: number;
  readonly revision: number;
  readonly restarts: number;
  /** Empty for a single-container task. */
  readonly container?: string;
  readonly sandboxRun?: number | undefined;
}): Readonly<Record<string, string>> {
  return {
    [containerLabels.clusterId]: fields.clusterId,
    [containerLabels.nodeId]: fields.nodeId,
    [containerLabels.taskId]: fields.taskId,
    [containerLabels.service]: fields.service,
    [containerLabels.slot]: String(fields.slot),
    [containerLabels.revision]: String(fields.revision),
    [containerLabels.restarts]: String(fields.restarts),
    ...(fields.container ? { [containerLabels.container]: fields.container } : {}),
    ...(fields.sandboxRun !== undefined && {
      [containerLabels.sandbox]: String(fields.sandboxRun),
    }),
  };
}

type Labels = Readonly<Record<string, string>>;

/**
 * Returns the container's unique name in the engine: `shop-web-3-k3j9x2`, or
 * `shop-web-3-k3j9x2-sidecar` in a pod. The second restart appends `-2`.
 */
export function formatEngineName(labels: Labels): string {
  const restarts = restartsAtCreation(labels);
  // In a sandbox, the first restart of `db` can run beside a container named `db-1`.
  const separator = labels[containerLabels.sandbox] === undefined ? "-" : ".";
  return formatBaseName(labels) + (restarts === 0 ? "" : separator + restarts);
}

/**
 * Updates the restart count label from the container's name. Labels are immutable, so a restarted
 * container is renamed instead.
 */
export function withRestartsFromName(name: string, labels: Labels): Labels {
  const base = `${formatBaseName(labels)}-`;
  const restarts = name.startsWith(base) ? name.slice(base.length) : "";
  if (!/^[1-9]\d{0,8}$/.test(restarts) || Number(restarts) <= restartsAtCreation(labels)) {
    return labels;
  }
  return { ...labels, [containerLabels.restarts]: restarts };
}

function restartsAtCreation(labels: Labels): number {
  return Number(labels[containerLabels.restarts] ?? 0);
}

function formatBaseName(labels: Labels): string {
  return [
    labels[containerLabels.service]?.replace("/", "-"),
    labels[containerLabels.slot],
    labels[containerLabels.taskId]?.slice(0, 6),
    labels[containerLabels.container],
  ]
    .filter((part) => part !== undefined && part !== "")
    .join("-");
}

/** Merges the user's labels with Skein's, dropping user labels that start with `skein.`. */
export function mergeContainerLabels(
  userLabels: Readonly<Record<string, string>>,
  skeinLabels: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const allowed = Object.entries(userLabels).filter(([name]) => !name.startsWith("skein."));
  return { ...Object.fromEntries(allowed), ...skeinLabels };
}
