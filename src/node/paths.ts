import { join } from "node:path";
import { systemDataDirectory } from "../lib/io/service-unit.ts";
import { SettingsError } from "./settings.ts";

/** The paths of a daemon's files and sockets. */
export type Paths = {
  readonly data: string;
  readonly log: string;
  readonly events: string;
  readonly audit: string;
  /** The logs of removed containers. Other files in it get deleted. */
  readonly savedLogs: string;
  /** The termination messages of exited containers. Other files in it get deleted. */
  readonly terminationMessages: string;
  /** Temporary checkouts of Git sources. */
  readonly checkouts: string;
  /** The cache of the charts that Git sources have downloaded. */
  readonly charts: string;
  readonly containers: string;
  readonly content: string;
  readonly fileSync: string;
  /**
   * The socket directory: /run/skein for the system data directory, and otherwise the data
   * directory.
   */
  readonly run: string;
  /** The local API, for root and the owner of the data directory. */
  readonly apiSocket: string;
  /** The API for remote clients, behind the proxy's TLS. Requires a token. */
  readonly remoteApiSocket: string;
  /** The same API, for a proxy that also sends the client's address. */
  readonly clientsSocket: string;
  /** Relays the proxy's connections to nodes that accept no inbound connections. */
  readonly relaySocket: string;
  /** Receives the bulk connections of other nodes, which the proxy has authenticated. */
  readonly bulkSocket: string;
  /** TLS connections from pods to the Kubernetes API, which the proxy passes on. */
  readonly podApiSocket: string;
  /** The queued changes that wait for a quorum. */
  readonly queuedChanges: string;
  /** A lost quorum whose end has yet to be notified. */
  readonly quorumOutage: string;
  /** The completed `post_start` hooks and reported OOM kills of containers. */
  readonly hookCounters: string;
  readonly oomKillCounters: string;
  /** The containers that were stopped for a shutdown of the host. */
  readonly suspendedRuns: string;
  /** The images that this node has added to its engine. */
  readonly images: string;
  /** The confirmed firewall state, and the ports passed to the firewall hook. */
  readonly firewall: string;
  readonly hookedPorts: string;
  /** The ports that this node leaves to SSH and the host's other programs. */
  readonly portHistory: string;
  /** The addresses that this node has advertised and then lost. */
  readonly formerAddresses: string;
  /** The time at which the daemon last ran, and its doubts about the clock. */
  readonly clock: string;
  /** The cluster's settings, for the time before the Raft log is replayed. */
  readonly clusterSettings: string;
  readonly proxySocket: string;
  readonly proxyLog: string;
  /** The configuration and pid files of keepalived. Deleted when it stops. */
  readonly keepalived: string;
  readonly keepalivedLog: string;
  readonly watchdogSocket: string;
  readonly watchdogLog: string;
  /** A marker file, created when another program is found on port 443. */
  readonly httpsYieldedMarker: string;
  /** Stores the DNS resolver address of this node's containers. */
  readonly resolver: string;
};

/** The kernel's limit for a Unix socket path, including the terminating NUL. */
const maxSocketPathBytes = 108;

/** The secret files of a node with a custom data directory, which has no /run/skein. */
export function secretFilesPath(nodeId: string): string {
  return `/run/skein-values-${nodeId}`;
}

/** The mount point of the tmpfs that has the projected files of pods. */
export function podFilesPath(nodeId: string): string {
  return `/run/skein-pods-${nodeId}`;
}

/** The secret files of a node that cannot use /run. */
export function sharedMemoryPath(nodeId: string): string {
  return `/dev/shm/skein-${nodeId}`;
}

/** The projected files on a node that cannot use /run, and of pods that release 0.3 started. */
export function sharedPodFilesPath(nodeId: string): string {
  return `${sharedMemoryPath(nodeId)}-pods`;
}

/** Every place where a node may keep the secret and projected files of its tasks. */
export function listMemoryPaths(nodeId: string): readonly string[] {
  const pathsOf = [podFilesPath, sharedPodFilesPath, secretFilesPath, sharedMemoryPath];
  return pathsOf.map((pathOf) => pathOf(nodeId));
}

/** The copies of databases that are being backed up or exported. All in it gets deleted. */
export function stagedCopiesPath(dataDirectory: string): string {
  return join(dataDirectory, "skein-staged-copies");
}

/** The copies in the restore points of releases, or links to them. */
export function restorePointsPath(dataDirectory: string): string {
  return join(dataDirectory, "restore-points");
}

/** The scheduled exports whose last attempt has failed. */
export function exportFailuresPath(dataDirectory: string): string {
  return join(dataDirectory, "skein-export-failures.json");
}

/** The scratch space of pods. All in it gets deleted, and a custom data directory may be shared. */
export function podScratchPath(dataDirectory: string): string {
  return join(dataDirectory, "skein-pod-scratch");
}

/** The images and mount points of volume pools. */
export function poolsPath(dataDirectory: string): string {
  return join(dataDirectory, "skein-pools");
}

export function resolveNodePaths(dataDirectory: string): Paths {
  const run = dataDirectory === systemDataDirectory ? "/run/skein" : dataDirectory;
  const remoteApiSocket = join(run, "skein-remote.sock");
  if (Buffer.byteLength(remoteApiSocket) >= maxSocketPathBytes) {
    throw new SettingsError(
      "usage",
      `--data-dir: the path ${dataDirectory} is too long for Unix sockets. Use one of at most 86 bytes.`,
    );
  }
  return {
    data: dataDirectory,
    log: join(dataDirectory, "raft"),
    events: join(dataDirectory, "events"),
    audit: join(dataDirectory, "audit"),
    savedLogs: join(dataDirectory, "skein-saved-logs"),
    terminationMessages: join(dataDirectory, "skein-termination-messages"),
    checkouts: join(dataDirectory, "checkouts"),
    charts: join(dataDirectory, "skein-charts"),
    containers: join(dataDirectory, "processes"),
    content: join(dataDirectory, "content"),
    fileSync: join(dataDirectory, "deliveries"),
    queuedChanges: join(dataDirectory, "intents"),
    quorumOutage: join(dataDirectory, "quorum-outage.json"),
    hookCounters: join(dataDirectory, "hooks.json"),
    oomKillCounters: join(dataDirectory, "kills.json"),
    suspendedRuns: join(dataDirectory, "suspended-runs.json"),
    images: join(dataDirectory, "images.json"),
    firewall: join(dataDirectory, "firewall.json"),
    hookedPorts: join(dataDirectory, "firewall-hook.json"),
    portHistory: join(dataDirectory, "host-ports.json"),
    formerAddresses: join(dataDirectory, "former-addresses.json"),
    clock: join(dataDirectory, "skein-clock.json"),
    clusterSettings: join(dataDirectory, "skein-settings.json"),
    run,
    apiSocket: join(run, "skein.sock"),
    remoteApiSocket,
    clientsSocket: join(run, "clients.sock"),
    relaySocket: join(run, "detour.sock"),
    podApiSocket: join(run, "pods.sock"),
    bulkSocket: join(run, "bulk.sock"),
    proxySocket: join(run, "proxy.sock"),
    httpsYieldedMarker: join(dataDirectory, "https-port-left"),
    proxyLog: join(dataDirectory, "proxy.log"),
    keepalived: join(run, "skein-keepalived"),
    keepalivedLog: join(dataDirectory, "keepalived.log"),
    watchdogSocket: join(run, "watchdog.sock"),
    watchdogLog: join(dataDirectory, "watchdog.log"),
    resolver: join(dataDirectory, "resolver"),
  };
}
