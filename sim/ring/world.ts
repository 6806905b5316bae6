// Runs one seed of the cluster simulation: deploy, inject faults, heal, and check convergence.

import type { ChangeOutcome } from "../../src/features/offline-queue/index.ts";
import { assert, seededRandom } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { type Command, maxClusterVersion } from "../../src/model/state/index.ts";
import { Trace } from "../raft/trace.ts";
import { Checker } from "./checker.ts";
import { countOutdated, whatIsWrong } from "./end.ts";
import { Guest, guestToken } from "./guest.ts";
import type { Host } from "./host.ts";
import { Nemesis } from "./nemesis.ts";
import { Past } from "./past.ts";
import { Ring } from "./ring.ts";
import { drawSwarm } from "./swarm.ts";
import { Tenants } from "./tenants.ts";
import { Users } from "./users.ts";

export type RingRun = {
  readonly nodes: number;
  /** Elapsed virtual time. */
  readonly seconds: number;
  readonly entries: number;
  readonly containers: number;
  readonly faults: number;
  readonly acts: number;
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
const passingMs = 2_000;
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
export async function runRingWorld({
  seed,
  print,
}: {
  readonly seed: number;
  readonly print?: (line: string) => void;
}): Promise<RingRun> {
  const random = seededRandom(seed);
  const swarm = drawSwarm(random);
  const story: { ring?: Ring; checker?: Checker } = {};
  const now = () => story.ring?.queue.now ?? 0;
  const trace = new Trace({ now, ...(print === undefined ? {} : { print }) });
  const note = (text: () => string) => trace.line(text);
  note(() => `seed ${seed}: ${JSON.stringify(swarm)}`);
  const ring = new Ring({
    swarm,
    random,
    note,
    onDaemon: (host, daemon) => story.checker?.watch(host, daemon),
    onAsk: (_, command, author) => story.checker?.intents.asked(command, author),
    onAnswer: ({ id }, command, { kind }) => {
      if (kind === "queued") story.checker?.intents.queued(id, command);
    },
  });
  story.ring = ring;
  const checker = new Checker(ring);
  story.checker = checker;
  const past = new Past(ring, seed);
  const guest = new Guest(ring, seed);
  const users = new Users({
    ring,
    swarm,
    random,
    guest,
    onDecided: (intent, decision) => checker.intents.decided(intent, decision),
  });
  const nemesis = new Nemesis({ ring, checker, swarm, random, note });

  // Start at a random second, so that a schedule is due in most runs.
  await ring.passUntil(Math.round(random.next() * 60_000));
  await formCluster(ring, past.founding);
  await deploy(ring, users.firstSpecs());
  const [host] = ring.hosts;
  assert(host !== undefined, "a cluster has a host");
  for (const command of past.wear()) await submitted(ring, host, command);
  if (guest.isThere) {
    await submitted(ring, host, { kind: "put_token", token: guestToken });
  }
  const tenants = new Tenants(ring, seed);
  for (const command of tenants.tokens()) await submitted(ring, host, command);
  tenants.competeWithin(swarm.faultsMs);
  past.upgradeWithin(0.7 * swarm.faultsMs);
  nemesis.begin();
  users.begin();
  await ring.passUntil(ring.queue.now + swarm.faultsMs);
  nemesis.end();
  users.end();
  const healedMs = await agree(ring, users);
  note(() => `converged ${healedMs} ms after healing`);
  await stayRight(ring, checker);
  return {
    nodes: ring.hosts.length,
    seconds: Math.round(ring.queue.now / 1_000),
    entries: ring.agreed.index,
    containers: checker.started,
    faults: nemesis.happened,
    acts: users.acted,
    runs: checker.agreed.jobs.runs,
    addresses: checker.addresses.given,
    wraps: checker.addresses.wraps,
    isUpgraded: ring.agreed.rules !== past.founding.rules,
    healedMs,
  };
}

/** Bootstraps the cluster on the first node and joins the others. */
export async function formCluster(
  ring: Ring,
  founding: Past["founding"] = { rules: maxClusterVersion },
): Promise<void> {
  const [first, ...others] = ring.hosts;
  if (first === undefined) return;
  first.start({ isFirst: true, seeds: [] });
  await submitted(ring, first, {
    kind: "bootstrap",
    clusterId: "sim",
    node: nodeOf(first),
    ...founding,
  });
  const token = {
    id: "t",
    role: "node",
    secretHash: "0".repeat(64),
    expiresAtMs: Number.MAX_SAFE_INTEGER,
    createdAtMs: 0,
  } as const;
  await submitted(ring, first, { kind: "put_token", token });
  for (const host of others) {
    const nowMs = first.machine.clock.now();
    await submitted(ring, first, {
      kind: "admit_node",
      node: nodeOf(host),
      tokenId: token.id,
      nowMs,
    });
    host.start({ isFirst: false, seeds: [first.id] });
  }
}

/** Deploys services, and resolves with the ms until they run and all nodes know it. */
export async function deploy(ring: Ring, specs: readonly ServiceSpec[]): Promise<number> {
  const [first] = ring.hosts;
  assert(first !== undefined, "a cluster has a host");
  const fromMs = ring.queue.now;
  const nowMs = first.machine.clock.now();
  await submitted(ring, first, { kind: "put_services", specs, nowMs });
  const tookMs = await ring.until(startMs, () => whatIsWrong(ring) === undefined, 500);
  if (tookMs === undefined) throw new Error(`after the start ${whatIsWrong(ring)}`);
  return ring.queue.now - fromMs;
}

function nodeOf({ id, machine }: Host) {
  const address = `${id}:7946`;
  const admittedAtMs = machine.clock.now();
  return { id, name: id, address, labels: {}, eligibility: "active", admittedAtMs } as const;
}

async function submitted(ring: Ring, host: Host, command: Command): Promise<void> {
  let isDone = false;
  const ask = () => {
    const onOutcome = ({ kind }: ChangeOutcome) => {
      isDone = kind === "accepted";
    };
    ring.submit(host, command, { onOutcome });
    return false;
  };
  await ring.until(5_000, () => host.daemon !== undefined, 50);
  ask();
  const tookMs = await ring.until(10_000, () => isDone, 50);
  if (tookMs === undefined) throw new Error(`${command.kind} was not accepted`);
}

async function agree(ring: Ring, users: Users): Promise<number> {
  const fromMs = ring.queue.now;
  // Wait for a leader, for all responses, and for the queued changes to drain.
  await ring.until(60_000, () => {
    users.decide();
    const isSettled = ring.leader?.daemon?.raft.status.get().isSettled === true;
    return !ring.isAsked && isSettled && !ring.isKept;
  });
  if (ring.isKept) throw new Error("60 s after healing changes are still queued");
  // Let the exemptions for earlier faults expire.
  await ring.passUntil(ring.queue.now + calmMs);
  for (const wish of users.lastWishes()) {
    const { leader } = ring;
    if (leader !== undefined) await submitted(ring, leader, wish);
  }
  const tookMs = await ring.until(healMs, () => whatIsWrong(ring) === undefined, 1_000);
  if (tookMs === undefined) throw new Error(`${healMs} ms after healing ${whatIsWrong(ring)}`);
  return ring.queue.now - fromMs;
}

async function stayRight(ring: Ring, checker: Checker): Promise<void> {
  let endMs = ring.queue.now + quietMs;
  let relapses = 0;
  let outdated = countOutdated(ring);
  while (ring.queue.now < endMs) {
    await ring.passUntil(ring.queue.now + 1_000);
    // An entry may be in flight.
    const tookMs = await ring.until(passingMs, () => whatIsWrong(ring) === undefined, 500);
    const wrong = tookMs === undefined ? whatIsWrong(ring) : checker.atEnd();
    if (wrong === undefined) continue;
    // A progressing update looks converged between its batches.
    const left = countOutdated(ring);
    if (left >= outdated) relapses += 1;
    outdated = left;
    if (tookMs !== undefined || relapses > maxRelapses) {
      throw new Error(`no longer converged: ${wrong}`);
    }
    ring.context.note(() => `converging again: ${wrong}`);
    const againMs = await ring.until(healMs, () => whatIsWrong(ring) === undefined, 1_000);
    if (againMs === undefined) throw new Error(`${healMs} ms later ${whatIsWrong(ring)}`);
    endMs = ring.queue.now + quietMs;
  }
}
