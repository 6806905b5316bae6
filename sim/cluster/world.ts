// Runs one seed of the cluster simulation: deploy, inject faults, heal, and check convergence.

import type { ChangeOutcome } from "../../src/features/offline-queue/index.ts";
import { assert, seededRandom } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { type Command, maxClusterVersion } from "../../src/model/state/index.ts";
import { Trace } from "../raft/trace.ts";
import { ClusterChecker } from "./checker.ts";
import { SimCluster } from "./cluster.ts";
import { ClusterHistory } from "./cluster-history.ts";
import { checkConvergence, countOutdated } from "./convergence.ts";
import type { SimHost } from "./host.ts";
import { ClusterNemesis } from "./nemesis.ts";
import { RevokedClient, revocableToken } from "./revoked-client.ts";
import { signInWithin } from "./sign-ins.ts";
import { drawClusterSwarm } from "./swarm.ts";
import { Tenants } from "./tenants.ts";
import { Users } from "./users.ts";

export type ClusterRunStats = {
  readonly nodes: number;
  /** Elapsed virtual time. */
  readonly seconds: number;
  readonly entries: number;
  readonly containers: number;
  readonly faults: number;
  readonly actionCount: number;
  readonly runs: number;
  readonly addresses: number;
  /** How many times address allocation wrapped around. */
  readonly wraps: number;
  readonly isUpgraded: boolean;
  /** The time from healing to convergence. */
  readonly healedMs: number;
};

/** A job may need several attempts, each after a backoff. */
const startMs = 240_000;
/** Marking a node failed takes about 15 s. Container and slot backoffs take up to a minute each. */
const healMs = 240_000;
/** After this long without a fault, updates are checked most strictly. */
const calmMs = 22_000;
/** How long the cluster must stay converged. */
const quietMs = 5_000;
const transientMs = 2_000;
/**
 * A finished task frees capacity for pending ones, which undoes convergence a bounded number of
 * times.
 */
const maxRelapses = 3;

/**
 * Runs one simulation: nodes form a cluster, users submit changes while faults occur, and after
 * healing the cluster must converge. The seed determines everything.
 * @throws the first invariant violation.
 */
export async function runClusterSimulation({
  seed,
  print,
}: {
  readonly seed: number;
  readonly print?: (line: string) => void;
}): Promise<ClusterRunStats> {
  const random = seededRandom(seed);
  const swarm = drawClusterSwarm(random);
  const refs: { cluster?: SimCluster; checker?: ClusterChecker } = {};
  const now = () => refs.cluster?.queue.now ?? 0;
  const trace = new Trace({ now, ...(print === undefined ? {} : { print }) });
  const traceLine = (text: () => string) => trace.line(text);
  traceLine(() => `seed ${seed}: ${JSON.stringify(swarm)}`);
  const cluster = new SimCluster({
    swarm,
    random,
    trace: traceLine,
    onDaemon: (host, daemon) => refs.checker?.watch(host, daemon),
    onRequest: (_, command, author) => refs.checker?.queuedChanges.onRequested(command, author),
    onResponse: ({ id }, command, { kind }) => {
      if (kind === "queued") refs.checker?.queuedChanges.onQueued(id, command);
    },
  });
  refs.cluster = cluster;
  const checker = new ClusterChecker(cluster);
  refs.checker = checker;
  const history = new ClusterHistory(cluster, seed);
  const revokedClient = new RevokedClient(cluster, seed);
  const users = new Users({
    seed,
    cluster,
    swarm,
    random,
    revokedClient,
    onDecided: (change, decision) => checker.queuedChanges.onDecided(change, decision),
  });
  const nemesis = new ClusterNemesis({ cluster, checker, swarm, random, trace: traceLine });

  // Start at a random second, so that a schedule is due in most runs.
  await cluster.advanceTo(Math.round(random.next() * 60_000));
  await formCluster(cluster, history.bootstrap);
  await deploy(cluster, users.initialSpecs());
  const [host] = cluster.hosts;
  assert(host !== undefined, "a cluster has a host");
  for (const command of history.consumeAddresses()) await submitAndWait(cluster, host, command);
  if (revokedClient.isEnabled) {
    await submitAndWait(cluster, host, { kind: "put_token", token: revocableToken });
  }
  const tenants = new Tenants(cluster, seed);
  for (const command of tenants.tokens()) await submitAndWait(cluster, host, command);
  tenants.competeWithin(swarm.faultsMs);
  signInWithin(cluster, seed, swarm.faultsMs);
  history.upgradeWithin(0.7 * swarm.faultsMs);
  nemesis.begin();
  users.begin();
  await cluster.advanceTo(cluster.queue.now + swarm.faultsMs);
  nemesis.end();
  users.end();
  const healedMs = await awaitConvergence(cluster, users);
  traceLine(() => `converged ${healedMs} ms after healing`);
  await checkStability(cluster, checker);
  return {
    nodes: cluster.hosts.length,
    seconds: Math.round(cluster.queue.now / 1_000),
    entries: cluster.committed.index,
    containers: checker.started,
    faults: nemesis.faultCount,
    actionCount: users.actionCount,
    runs: checker.state.jobs.runs,
    addresses: checker.addresses.allocated,
    wraps: checker.addresses.wraps,
    isUpgraded: cluster.committed.rules !== history.bootstrap.rules,
    healedMs,
  };
}

/** Bootstraps the cluster on the first node and joins the others. */
export async function formCluster(
  cluster: SimCluster,
  bootstrap: ClusterHistory["bootstrap"] = { rules: maxClusterVersion },
): Promise<void> {
  const [first, ...others] = cluster.hosts;
  if (first === undefined) return;
  first.start({ isFirst: true, seeds: [] });
  await submitAndWait(cluster, first, {
    kind: "bootstrap",
    clusterId: "sim",
    node: toClusterNode(first),
    ...bootstrap,
  });
  await submitAndWait(cluster, first, { kind: "put_token", token: joinToken });
  for (const host of others) {
    const nowMs = first.process.clock.now();
    await submitAndWait(cluster, first, {
      kind: "admit_node",
      node: toClusterNode(host),
      tokenId: joinToken.id,
      nowMs,
    });
    host.start({ isFirst: false, seeds: [first.id] });
  }
}

/** Deploys services, and resolves with the ms until they run and all nodes know it. */
export async function deploy(cluster: SimCluster, specs: readonly ServiceSpec[]): Promise<number> {
  const [first] = cluster.hosts;
  assert(first !== undefined, "a cluster has a host");
  const fromMs = cluster.queue.now;
  const nowMs = first.process.clock.now();
  await submitAndWait(cluster, first, { kind: "put_services", specs, nowMs });
  const tookMs = await cluster.until(startMs, () => checkConvergence(cluster) === undefined, 500);
  if (tookMs === undefined) throw new Error(`after the start ${checkConvergence(cluster)}`);
  return cluster.queue.now - fromMs;
}

export const joinToken = {
  id: "t",
  role: "node",
  secretHash: "0".repeat(64),
  expiresAtMs: Date.UTC(2100, 0),
  createdAtMs: 0,
} as const;

export function toClusterNode({ id, process }: SimHost) {
  const address = `${id}:7946`;
  const admittedAtMs = process.clock.now();
  return { id, name: id, address, labels: {}, eligibility: "active", admittedAtMs } as const;
}

export async function submitAndWait(
  cluster: SimCluster,
  host: SimHost,
  command: Command,
): Promise<void> {
  let isDone = false;
  const send = () => {
    const onOutcome = ({ kind }: ChangeOutcome) => {
      isDone = kind === "accepted";
    };
    cluster.submit(host, command, { onOutcome });
    return false;
  };
  await cluster.until(5_000, () => host.daemon !== undefined, 50);
  send();
  const tookMs = await cluster.until(10_000, () => isDone, 50);
  if (tookMs === undefined) throw new Error(`${command.kind} was not accepted`);
}

async function awaitConvergence(cluster: SimCluster, users: Users): Promise<number> {
  const fromMs = cluster.queue.now;
  // Wait for a leader, for all responses, and for the queued changes to drain.
  await cluster.until(60_000, () => {
    users.decide();
    const isSettled = cluster.leader?.daemon?.raft.status.get().isSettled === true;
    return !cluster.hasPendingRequests && isSettled && !cluster.hasQueuedChanges;
  });
  if (cluster.hasQueuedChanges) throw new Error("60 s after healing changes are still queued");
  // Let the exemptions for earlier faults expire.
  await cluster.advanceTo(cluster.queue.now + calmMs);
  for (const command of users.finalCommands()) {
    const { leader } = cluster;
    if (leader !== undefined) await submitAndWait(cluster, leader, command);
  }
  const tookMs = await cluster.until(healMs, () => checkConvergence(cluster) === undefined, 1_000);
  if (tookMs === undefined)
    throw new Error(`${healMs} ms after healing ${checkConvergence(cluster)}`);
  return cluster.queue.now - fromMs;
}

async function checkStability(cluster: SimCluster, checker: ClusterChecker): Promise<void> {
  let endMs = cluster.queue.now + quietMs;
  let relapses = 0;
  let outdated = countOutdated(cluster);
  while (cluster.queue.now < endMs) {
    await cluster.advanceTo(cluster.queue.now + 1_000);
    // An entry may be in flight.
    const tookMs = await cluster.until(
      transientMs,
      () => checkConvergence(cluster) === undefined,
      500,
    );
    const problem = tookMs === undefined ? checkConvergence(cluster) : checker.atEnd();
    if (problem === undefined) continue;
    // A progressing update looks converged between its batches.
    const left = countOutdated(cluster);
    if (left >= outdated) relapses += 1;
    outdated = left;
    if (tookMs !== undefined || relapses > maxRelapses) {
      throw new Error(`no longer converged: ${problem}`);
    }
    cluster.context.trace(() => `converging again: ${problem}`);
    const againMs = await cluster.until(
      healMs,
      () => checkConvergence(cluster) === undefined,
      1_000,
    );
    if (againMs === undefined) throw new Error(`${healMs} ms later ${checkConvergence(cluster)}`);
    endMs = cluster.queue.now + quietMs;
  }
}
