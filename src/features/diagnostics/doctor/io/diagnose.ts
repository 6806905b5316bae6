// Turns the self-check results of all nodes into the findings of `skein doctor`.

import type {
  DoctorLink,
  DoctorNode,
  DoctorView,
  Finding,
} from "../../../../api/contract/index.ts";
import { type NodeId, pluralize } from "../../../../lib/index.ts";
import { formatDuration } from "../../../../lib/units.ts";
import type { NodeWarning } from "../../../../model/reasons/schemas.ts";
import type { ClusterNode } from "../../../../model/state/index.ts";
import { fullDiskThreshold } from "../../../../model/state/onsets.ts";
import { clockSkewWarningMs } from "../../../../node/report/clock-warning.ts";
import { describeMtuBlackHole } from "../../../../node/report/mtu-watch.ts";
import type { ProbeReport } from "../../network/io/task-prober.ts";
import type { ProgramVersions } from "../program-versions.ts";
import { findClosedPorts, type PortProbe } from "../published-ports.ts";
import { findDiscoveryProblems, toDiscoveryView } from "./discovery-findings.ts";

/** The result of a node's checks of itself and its links. */
export type NodeCheckResult = {
  readonly version: string;
  readonly engine: string;
  readonly engineError: string | null;
  readonly diskSyncMs: number | null;
  readonly diskFreeBytes: number | null;
  readonly diskCapacityBytes: number | null;
  readonly forwardsPackets: boolean | null;
  /** Messages about ports that the node cannot serve. */
  readonly portProblems: readonly string[];
  /** Messages that include their own remedy. */
  readonly warnings: readonly string[];
  readonly warningReasons: readonly NodeWarning["reason"][];
  /** Containers left running by a previous node identity on the same host. */
  readonly leftovers: readonly string[];
  readonly programs: ProgramVersions;
  readonly isDataHiddenFromEngine: boolean;
  readonly names: ProbeReport;
  readonly portProbe?: PortProbe | undefined;
  readonly links: readonly {
    readonly to: NodeId;
    /** Null if the peer did not respond. */
    readonly roundTripMs: number | null;
    readonly clockAheadMs: number | null;
    readonly port: DoctorLink["port"];
    /** Why requests cannot be proxied from this node to the peer's tasks. */
    readonly dataPathProblem?: string | undefined;
    readonly isDataPathTimeout?: boolean | undefined;
    /** The packet size above which the path silently drops packets, if it does. */
    readonly blackHoleMtu?: number | undefined;
  }[];
};

export type CheckedNode =
  | { readonly node: ClusterNode; readonly result: NodeCheckResult }
  | { readonly node: ClusterNode; readonly error: string };

/** Elections and commits wait for fsync, so a slower disk slows the cluster. */
const slowSyncMs = 100;
/** From the threshold of the alert up to this share, a full disk is only a warning. */
const criticalDiskShare = 0.95;
/** Each node validates certificates and tokens against its own clock. */
const clockWarningMs = 1_000;
/** The resolution of wall clocks. */
const clockStepMs = 1;
const slowLinkMs = 500;

type NamedResult = CheckedNode & { readonly name: string };

/** Derives the findings from the nodes' results. Pure. */
export function diagnose(
  checked: readonly CheckedNode[],
  self: NodeId,
): Omit<DoctorView, "advice"> {
  const results: readonly NamedResult[] = checked.map((each) => ({
    ...each,
    name: each.node.name,
  }));
  const links = collectLinks(results);
  const clocks = computeClockOffsets(results, self);
  const by = results.find(({ node }) => node.id === self)?.name ?? self;
  const holes = collectBlackHoles(results);
  // A black hole explains the timeouts on its path, which would otherwise be blamed on a daemon.
  const hasHole = (a: string, b: string) => holes.get(a)?.has(b) === true;
  return {
    by,
    nodes: results.map((each) => toDoctorNode(each, clocks.get(each.node.id))),
    links,
    findings: [
      ...findBlackHoles(holes),
      ...findUnreachableNodes(
        results.filter(({ name }) => !hasHole(by, name)),
        links,
        by,
      ),
      ...findBrokenLinks(
        results,
        links.filter(({ from, to }) => !hasHole(from, to)),
      ),
      ...findBrokenDataPaths(results, hasHole),
      ...results.flatMap((each) =>
        "result" in each ? findNodeProblems(each.name, each.result) : [],
      ),
      ...results.flatMap(({ node, name }) => findClockSkew(name, clocks.get(node.id), by)),
      ...findVersionSkew(results),
    ],
  };
}

function collectLinks(checked: readonly NamedResult[]): DoctorLink[] {
  const nodes = new Map(checked.map(({ node }) => [node.id, node]));
  return checked.flatMap((each) => {
    if (!("result" in each)) return [];
    return each.result.links.flatMap(({ to, roundTripMs, port }) => {
      const target = nodes.get(to);
      if (target === undefined) return [];
      const { name, address } = target;
      return [
        { from: each.name, to: name, isUp: roundTripMs !== null, roundTripMs, port, address },
      ];
    });
  });
}

/** How far each node's clock is ahead of the local one. */
function computeClockOffsets(
  checked: readonly NamedResult[],
  self: NodeId,
): ReadonlyMap<NodeId, number> {
  const own = checked.find(({ node }) => node.id === self);
  const clocks = new Map<NodeId, number>([[self, 0]]);
  if (own === undefined || !("result" in own)) return clocks;
  for (const { to, clockAheadMs, roundTripMs } of own.result.links) {
    if (clockAheadMs === null) continue;
    // The peer read its clock at some point in the round trip, so smaller offsets are noise.
    const isMeasurable = Math.abs(clockAheadMs) > (roundTripMs ?? 0) / 2 + clockStepMs;
    clocks.set(to, isMeasurable ? clockAheadMs : 0);
  }
  return clocks;
}

function toDoctorNode(each: NamedResult, clockAheadMs: number | undefined): DoctorNode {
  const clock = clockAheadMs === undefined ? null : clockAheadMs;
  if (!("result" in each)) {
    return {
      name: each.name,
      error: each.error,
      version: "",
      engine: "",
      diskSyncMs: null,
      diskFreeBytes: null,
      diskCapacityBytes: null,
      clockAheadMs: clock,
    };
  }
  const { version, engine, diskSyncMs, diskFreeBytes, diskCapacityBytes } = each.result;
  const disk = { diskSyncMs, diskFreeBytes, diskCapacityBytes };
  const names = toDiscoveryView(each.result.names);
  return { name: each.name, error: null, version, engine, ...disk, clockAheadMs: clock, names };
}

/** The MTU of each path with a black hole, by the names of its ends in either order. */
type BlackHoles = ReadonlyMap<string, ReadonlyMap<string, number>>;

function collectBlackHoles(checked: readonly NamedResult[]): BlackHoles {
  const names = new Map(checked.map(({ node, name }) => [node.id, name]));
  const holes = new Map<string, Map<string, number>>();
  for (const each of checked) {
    for (const { to, blackHoleMtu } of "result" in each ? each.result.links : []) {
      const peer = names.get(to);
      if (peer === undefined || blackHoleMtu === undefined) continue;
      holes.getOrInsert(each.name, new Map()).set(peer, blackHoleMtu);
      holes.getOrInsert(peer, new Map()).set(each.name, blackHoleMtu);
    }
  }
  return holes;
}

/** Reports each path once, under the end that has more of them and is thus the likely cause. */
function findBlackHoles(holes: BlackHoles): Finding[] {
  const reported = new Set<string>();
  return [...holes]
    .sort(([, a], [, b]) => b.size - a.size)
    .flatMap(([node, peers]) => {
      reported.add(node);
      const paths = [...peers].flatMap(([name, mtu]) => (reported.has(name) ? [] : { name, mtu }));
      if (paths.length === 0) return [];
      const { cause, remedy } = describeMtuBlackHole(node, paths);
      return problem(`${cause}.`, `${remedy}.`);
    });
}

function findUnreachableNodes(
  checked: readonly NamedResult[],
  links: readonly DoctorLink[],
  by: string,
): Finding[] {
  return checked.flatMap((each) => {
    if ("result" in each) return [];
    const reachedBy = links.filter(({ to, isUp }) => to === each.name && isUp);
    const others = links.filter(({ to }) => to === each.name);
    if (reachedBy.length > 0) {
      const names = reachedBy.map(({ from }) => from).join(", ");
      return [
        problem(
          `${by} cannot reach ${each.name}, but ${names} can: the link between ${by} and ${each.name} is broken.`,
          `Check the network between ${by} and ${each.name}.`,
        ),
      ];
    }
    const ports = new Set(others.map(({ port }) => port));
    const unreachable =
      ports.has("refused") || ports.has("open") ? `${each.name}'s daemon` : each.name;
    return [problem(`No node can reach ${unreachable}.`, unreachableRemedy(each, ports))];
  });
}

function unreachableRemedy(
  { name, node }: NamedResult,
  ports: ReadonlySet<DoctorLink["port"]>,
): string {
  const address = node.address;
  if (ports.has("refused")) {
    return `The host is up, but nothing listens at ${address}: start the daemon on ${name}.`;
  }
  if (ports.has("open")) {
    return `Port ${address} is open, but the daemon does not respond: check the daemon's log on ${name}.`;
  }
  return `No response from ${address}: check that ${name} is up, and check its network and firewall. If it is permanently lost, remove it; data that only it holds is listed first: skein node rm ${name} (if the quorum was lost with it: skein recover)`;
}

/** Checks the links to responding nodes. An unresponsive node gets a single finding instead. */
function findBrokenLinks(checked: readonly NamedResult[], links: readonly DoctorLink[]): Finding[] {
  const unreachable = new Set(
    checked.filter((each) => !("result" in each)).map(({ name }) => name),
  );
  const findings: Finding[] = [];
  for (const link of links) {
    const { from, to, isUp, port, address, roundTripMs } = link;
    if (unreachable.has(to)) continue;
    if (!isUp)
      findings.push(
        problem(`${from} cannot reach ${to}: ${describeLinkFailure(link)}.`, linkRemedy(link)),
      );
    else if (port !== "open") {
      findings.push({
        severity: "warning",
        message: `${from} cannot open a connection to ${to} (${address}: ${port.replace("_", " ")}); it uses the one that ${to} opened.`,
        remedy: `This is expected if ${to} can only make outbound connections. Otherwise open port ${address} for ${from}.`,
      });
    } else if (roundTripMs !== null && roundTripMs > slowLinkMs) {
      findings.push({
        severity: "warning",
        message: `The round trip from ${from} to ${to} takes ${Math.round(roundTripMs)} ms.`,
        remedy: "Check the network between the two nodes, and their load.",
      });
    }
  }
  return findings;
}

/** Groups by target and cause, since a fault on one node affects all its peers. */
function findBrokenDataPaths(
  checked: readonly NamedResult[],
  hasHole: (from: string, to: string) => boolean,
): Finding[] {
  const broken = checked.flatMap((each) => {
    if (!("result" in each)) return [];
    return each.result.links.flatMap(({ to, dataPathProblem, isDataPathTimeout }) => {
      const target = checked.find(({ node }) => node.id === to);
      if (dataPathProblem === undefined || target === undefined || !("result" in target)) return [];
      if (hasHole(each.name, target.name)) return [];
      return [{ from: each.name, to: target.name, why: dataPathProblem, isDataPathTimeout }];
    });
  });
  const groups = Map.groupBy(broken, ({ to, why }) => `${to} ${why}`);
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const from = group.map((each) => each.from).join(", ");
    return [
      problem(
        `Requests cannot be proxied from ${from} to tasks on ${first.to}: ${first.why}`,
        first.isDataPathTimeout
          ? `The proxy on ${first.to} is hung or overloaded, or the network drops large packets. Check that node's load and proxy log, and the network's MTU.`
          : `Compare the nodes' clocks, since certificates are validated against them. If they agree, check the proxy's log on ${first.to}.`,
      ),
    ];
  });
}

function describeLinkFailure({ port, address }: DoctorLink): string {
  switch (port) {
    case "open":
      return `port ${address} is open, but the daemon does not respond`;
    case "refused":
      return `nothing listens at ${address}`;
    case "timed_out":
      return `the connection to ${address} timed out`;
    case "unreachable":
      return `there is no route to ${address}`;
  }
}

function linkRemedy({ from, to, port, address }: DoctorLink): string {
  switch (port) {
    case "open":
      return `Check the daemon's log and the load on ${to}: it may be overloaded, or another program or cluster may be listening at ${address}.`;
    case "refused":
      return `Check that ${address} leads to the daemon's --listen address on ${to}. See --advertise.`;
    case "timed_out":
    case "unreachable":
      return `Check the firewall of ${to} and the network between ${from} and ${to}: the cluster port, ${address}, must be open for TCP.`;
  }
}

function findNodeProblems(name: string, result: NodeCheckResult): Finding[] {
  const { engineError, diskSyncMs, diskFreeBytes, diskCapacityBytes } = result;
  const findings: Finding[] = [];
  const engineName = /^(?:docker|podman)/.exec(result.engine)?.[0];
  if (engineError !== null) {
    findings.push(
      problem(
        `The container engine on ${name} is not responding: ${engineError}`,
        `Start the engine on ${name}, for example: sudo systemctl restart docker`,
      ),
    );
  }
  if (result.isDataHiddenFromEngine) findings.push(describeHiddenData(name));
  if (result.leftovers.length > 0) {
    const names = result.leftovers.join(" ");
    findings.push({
      severity: "warning",
      message: `${name} was reinitialized, and still runs ${pluralize(result.leftovers.length, engineName ? "container" : "program")} from before: ${names}.`,
      remedy: `Each is stopped when a task needs its volume, port or slot. To stop them now, on ${name}: ${engineName ? `${engineName} stop` : "kill"} ${names}`,
    });
  }
  for (const message of result.portProblems) {
    const what = `${name} cannot serve a port: ${message}`;
    findings.push(
      problem(
        what,
        "Unless the port is left to the host, the node retries every second, and serves it once it is available.",
      ),
    );
  }
  for (const [i, message] of result.warnings.entries()) {
    // A port may be closed on purpose, such as on nodes that take no outside traffic. A disk that
    // is nearly full still works.
    const reason = result.warningReasons[i];
    const severity = reason === "port_blocked" || reason === "disk_full" ? "warning" : "problem";
    findings.push({ severity, message: `${name}: ${message}`, remedy: "" });
  }
  if (result.portProbe !== undefined) findings.push(...findClosedPorts(name, result.portProbe));
  findings.push(...findDiscoveryProblems(name, result.names));
  if (result.forwardsPackets === false && engineName) {
    findings.push({
      severity: "warning",
      message: `IP forwarding is disabled on ${name}: its containers cannot reach other hosts.`,
      remedy: `On ${name}: sysctl -w net.ipv4.ip_forward=1`,
    });
  }
  // A node's own warning names the file system and the cause.
  if (diskSyncMs === null && !result.warningReasons.includes("disk_unwritable")) {
    findings.push(
      problem(
        `The data directory of ${name} is not writable.`,
        "Check whether the disk is full or mounted read-only.",
      ),
    );
  } else if (diskSyncMs !== null && diskSyncMs > slowSyncMs) {
    findings.push({
      severity: "warning",
      message: `The disk of ${name} takes ${Math.round(diskSyncMs)} ms to sync a write.`,
      remedy:
        "Every change waits for the disks of a quorum. Use a faster disk, or find what keeps it busy.",
    });
  }
  if (diskFreeBytes !== null && diskCapacityBytes !== null && diskCapacityBytes > 0) {
    const share = 1 - diskFreeBytes / diskCapacityBytes;
    if (share >= fullDiskThreshold) {
      findings.push({
        severity: share > criticalDiskShare ? "problem" : "warning",
        message: `The disk of ${name} is ${Math.floor(share * 100)}% full.`,
        remedy: `Free space on ${name}, for example: docker image prune`,
      });
    }
  }
  return findings;
}

/** Only a warning, since services with plain volumes, files and secrets run there. */
function describeHiddenData(name: string): Finding {
  return {
    severity: "warning",
    message: `The container engine on ${name} cannot see the data directory, so replicated volumes and the emptyDir volumes of pods fail there.`,
    remedy:
      "If Docker is a snap, drain the node, save its volumes, and replace the snap with the package docker.io or docker-ce. If the daemon runs in a container, mount the data directory at the same path as on the host.",
  };
}

function findClockSkew(name: string, aheadMs: number | undefined, by: string): Finding[] {
  const offMs = Math.abs(aheadMs ?? 0);
  if (aheadMs === undefined || offMs < clockWarningMs) return [];
  return [
    {
      severity: offMs < clockSkewWarningMs ? "warning" : "problem",
      message: `The clock of ${name} is ${formatDuration(offMs)} ${aheadMs > 0 ? "ahead of" : "behind"} that of ${by}.`,
      remedy:
        "Synchronize the clocks with NTP: tokens and certificates are validated against them.",
    },
  ];
}

function findVersionSkew(checked: readonly NamedResult[]): Finding[] {
  const byVersion = Map.groupBy(
    checked.flatMap((each) => ("result" in each ? [each] : [])),
    // Ignore the digest suffix, which upgraded nodes have and freshly installed ones lack.
    ({ result }) => result.version.split("+")[0],
  );
  if (byVersion.size < 2) return [];
  const text = [...byVersion]
    .map(([version, nodes]) => `${version} (${nodes.map(({ name }) => name).join(", ")})`)
    .join("; ");
  return [
    {
      severity: "warning",
      message: `The nodes run different versions: ${text}.`,
      remedy: "This is expected during a rolling upgrade. Otherwise, upgrade the older nodes.",
    },
  ];
}

function problem(message: string, remedy: string): Finding {
  return { severity: "problem", message, remedy };
}
