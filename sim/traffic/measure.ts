// Counts what one task's start and stop, and one join, send between simulated daemons.

import { parseManifest } from "../../src/compose/parse-manifest.ts";
import { type GossipTiming, gossipTimings } from "../../src/gossip/index.ts";
import { assert, seededRandom, serviceKey } from "../../src/lib/index.ts";
import { apply } from "../../src/model/state/fsm/apply.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import { emptyClusterState, maxClusterVersion } from "../../src/model/state/index.ts";
import type { FeedLimits } from "../../src/raft/followers/feed-server.ts";
import { raftTimings } from "../../src/raft/index.ts";
import { SimCluster } from "../cluster/cluster.ts";
import { clusterId } from "../cluster/daemon.ts";
import type { Behaviour } from "../cluster/services.ts";
import { drawClusterSwarm } from "../cluster/swarm.ts";
import { joinToken, submitAndWait, toClusterNode } from "../cluster/world.ts";
import { WireMeter } from "../wire-meter.ts";

export type Traffic = WireMeter["bytes"] & { readonly total: number };

/** Covers a change with its delayed reports and acks. */
const windowMs = 8_000;
/** The measurement must end within a minute of the start, when all nodes repeat their acks. */
const startMs = 18_000;
const peerIdLength = 52;

/** Returns the traffic above that of an idle period. @throws if a change does not reach all nodes */
export async function measureTraffic(
  nodes: number,
  feedLimits?: FeedLimits,
): Promise<Record<"start" | "stop", Traffic>> {
  const cluster = await startCluster(nodes, { feedLimits });
  const [host] = cluster.hosts;
  assert(host !== undefined, "a cluster has a host");
  const now = () => host.process.clock.now();
  const specs = createSpecs({ "x-ingress": [{ host: "web.test", port: 80, tls: "off" }] });
  await submitAndWait(cluster, host, { kind: "put_services", specs, nowMs: now() });
  await cluster.advanceTo(cluster.queue.now + 2 * windowMs);
  const measure = async (replicas: number) => {
    const meter = new WireMeter();
    cluster.links.meter = meter;
    await cluster.advanceTo(cluster.queue.now + windowMs);
    assertRunning(cluster, replicas);
    return meter.bytes;
  };
  const idle = await measure(1);
  const scale = async (replicas: number): Promise<Traffic> => {
    const service = serviceKey("sim", "web");
    cluster.submit(host, { kind: "scale_service", service, replicas, nowMs: now() });
    const traffic = { ...(await measure(replicas)), total: 0 };
    for (const kind of Object.keys(idle) as (keyof typeof idle)[]) {
      traffic[kind] -= idle[kind];
      traffic.total += traffic[kind];
    }
    return traffic;
  };
  return { start: await scale(2), stop: await scale(1) };
}

export type JoinCost = {
  /** Above those of an idle period, without pings, for each of the earlier members. */
  readonly messagesPerNode: number;
  /** The connections that the whole cluster has gained. */
  readonly connections: number;
};

/** Adds a node to a cluster of `nodes`. @throws if a member does not get to know it */
export async function measureJoin(nodes: number): Promise<JoinCost> {
  const cluster = await startCluster(nodes, { spareHosts: 1 });
  const [first] = cluster.hosts;
  const joiner = cluster.hosts.at(-1);
  assert(first !== undefined && joiner !== undefined, "a cluster has hosts");
  await submitAndWait(cluster, first, { kind: "put_token", token: joinToken });
  await cluster.advanceTo(cluster.queue.now + windowMs);
  const measure = async (action?: () => Promise<void>) => {
    const meter = new WireMeter();
    cluster.links.meter = meter;
    const endMs = cluster.queue.now + windowMs;
    await action?.();
    await cluster.advanceTo(endMs);
    const { gossip, raft, requests } = meter.messages;
    let ends = 0;
    for (const { daemon } of cluster.hosts) ends += daemon?.connected.get().size ?? 0;
    return { messages: gossip + raft + requests, connections: ends / 2 };
  };
  const idle = await measure();
  const joined = await measure(async () => {
    const admission = { node: toClusterNode(joiner), tokenId: joinToken.id };
    const nowMs = first.process.clock.now();
    // It already runs when the members learn of it, as under load, so any dial to it would count.
    joiner.start({ isFirst: false, seeds: cluster.hosts.map(({ id }) => id) });
    await submitAndWait(cluster, first, { kind: "admit_node", ...admission, nowMs });
  });
  assert(haveConverged(cluster.hosts), "all nodes know each other after the join");
  return {
    messagesPerNode: (joined.messages - idle.messages) / nodes,
    connections: joined.connections - idle.connections,
  };
}

function haveConverged(hosts: SimCluster["hosts"]): boolean {
  return hosts.every(({ daemon }) => {
    const observed = daemon?.observations.get();
    return (
      observed?.reports.size === hosts.length &&
      observed.members.values().every(({ status }) => status === "alive")
    );
  });
}

type ClusterOptions = {
  readonly feedLimits?: FeedLimits | undefined;
  /** Further hosts that are not members, and do not start. */
  readonly spareHosts?: number;
};

/** Starts all nodes from one snapshot, since a thousand joins take too long to simulate. */
export async function startCluster(
  nodes: number,
  { feedLimits, spareHosts = 0 }: ClusterOptions,
): Promise<SimCluster> {
  const gossip = { ...gossipTimings.lan, syncIntervalMs: 3_000 };
  const cluster = createCluster(nodes + spareHosts, gossip, feedLimits);
  const hosts = cluster.hosts.slice(0, nodes);
  const members = hosts.map(toClusterNode);
  const [node] = members;
  assert(node !== undefined, "a cluster has a node");
  const bootstrap = { kind: "bootstrap", clusterId, node, rules: maxClusterVersion } as const;
  const { state } = apply(emptyClusterState, 1, bootstrap);
  const snapshot = encodeState({
    ...state,
    nodes: new Map(members.map((each) => [each.id, each])),
  });
  const seeds = members.map(({ id }) => id);
  const voters = seeds.slice(0, 5);
  const configuration = { voters, votersOutgoing: [], learners: [], learnersNext: [] };
  for (const host of hosts) {
    host.disk.seed({ index: 1, term: 1, configuration }, snapshot);
    host.start({ isFirst: false, seeds });
  }
  const hasConverged = () => cluster.leader !== undefined && haveConverged(hosts);
  assert((await cluster.until(startMs, hasConverged, 500)) !== undefined, "the cluster forms");
  // Periodic anti-entropy does not depend on changes, and its jitter would drown them.
  gossip.syncIntervalMs = 3_600_000;
  return cluster;
}

function createCluster(nodes: number, gossip: GossipTiming, feedLimits?: FeedLimits): SimCluster {
  const random = seededRandom(1);
  const drawn = drawClusterSwarm(random);
  const ignore = () => undefined;
  return new SimCluster({
    swarm: {
      ...drawn,
      nodes,
      timing: { ...drawn.timing, gossip, raft: raftTimings.lan, feedLimits },
      conditions: { lossRate: 0, duplicateRate: 0, maxDelayMs: 2, hasGate: true },
      clockSkew: 0,
      wallErrorMs: 0,
      busyRate: 0,
    },
    idLength: peerIdLength,
    // Fixed container delays, so that the same reports are coalesced at every size.
    engineRandom: { next: () => 0.5 },
    random,
    trace: ignore,
    onDaemon: ignore,
    onRequest: ignore,
    onResponse: ignore,
  });
}

/** Compiles the service `sim/web` with these Compose keys. */
export function createSpecs(keys: object) {
  const behaviour: Behaviour = { warmMs: 300, endsAfterMs: 0, failRate: 0, stopMs: 300 };
  const web = { image: "web:1", environment: { BEHAVIOUR: JSON.stringify(behaviour) }, ...keys };
  const text = JSON.stringify({ name: "sim", services: { web } });
  const parsed = parseManifest({ files: [{ name: "sim", text }], environment: {} });
  assert(parsed.kind !== "invalid", "the manifest is valid");
  return parsed.manifest.services;
}

function assertRunning({ hosts }: SimCluster, replicas: number): void {
  const tasks = hosts.flatMap(({ engine }) => engine.running());
  assert(tasks.length === replicas, `${replicas} tasks run, not ${tasks.length}`);
  for (const { id, proxy } of hosts) {
    assert(
      tasks.every(({ taskId }) => proxy.routesTo(taskId)),
      `${id} routes to all tasks`,
    );
  }
}
