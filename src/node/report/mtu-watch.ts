// Probes the paths to a few peers at a time for MTU black holes, and words the warning.

import {
  type Abortable,
  Cell,
  type NodeId,
  type ReadableCell,
  randomBelow,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { type ClusterNode, memberStatus } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";
import { type createEcho, findMtuBlackHole } from "./mtu-probe.ts";

const intervalMs = 20_000;
/** Just above Ethernet's MTU. Only a peer that is in trouble is worth a jumbo probe. */
const routinePacketBytes = 1_600;
const troubledPerRound = 2;
/** One faulty node has a bad path to every other. These bound the probes and the alerts. */
const maxPaths = 3;
const maxReporters = 5;

type MtuWatchOptions = Pick<
  NodeContext,
  "self" | "state" | "observations" | "clock" | "random" | "logger"
> &
  Abortable & {
    /** The peers that only other nodes can reach. */
    readonly unreached: () => readonly NodeId[];
    readonly createEcho: typeof createEcho;
  };

/**
 * Each round probes the next peer in turn, some that do not respond, and those with a known black
 * hole. Its cost is independent of the cluster's size.
 */
export function watchPathMtu(options: MtuWatchOptions): ReadableCell<readonly NodeWarning[]> {
  const { self, state, observations, clock, random, logger, signal } = options;
  const warnings = new Cell<readonly NodeWarning[]>([]);
  let known: readonly NodeId[] = [];
  let turn = randomBelow(random, 2 ** 16);
  const isAlive = (node: NodeId) => memberStatus(observations.get(), node) === "alive";

  function isWidelyReported(): boolean {
    const reporters = [...observations.get().reports].filter(
      ([node, report]) =>
        isAlive(node) && report.warnings?.some(({ reason }) => reason === "mtu_black_hole"),
    );
    return known.length === 0 && reporters.length >= maxReporters;
  }

  async function probe({ id, name, address }: ClusterNode, largeBytes?: number) {
    const find = () => findMtuBlackHole(options.createEcho(address, { signal }), largeBytes);
    // One inconclusive measurement does not clear a warning.
    const mtu = (await find()) ?? (known.includes(id) ? await find() : undefined);
    return mtu === undefined ? [] : [{ id, name, mtu }];
  }

  async function reconcile(): Promise<void> {
    if (isWidelyReported()) return;
    turn += 1;
    const peers = [...state.get().nodes.values()].filter(
      ({ id }) => id !== self && observations.get().reports.get(id)?.isDialOutOnly !== true,
    );
    const unreached = options.unreached();
    const troubled = peers.filter(({ id }) => !isAlive(id) || unreached.includes(id));
    const suspects = new Set([
      ...peers.filter(({ id }) => known.includes(id)),
      ...takeInTurn(troubled, turn, troubledPerRound),
    ]);
    const targets = new Set([...suspects, ...takeInTurn(peers, turn, 1)]);
    const probes = [...targets].map((peer) =>
      probe(peer, suspects.has(peer) ? undefined : routinePacketBytes),
    );
    const holes = (await Promise.all(probes)).flat().slice(0, maxPaths);
    if (holes.length + known.length === 0 || isWidelyReported()) return;
    known = holes.map(({ id }) => id);
    warnings.set(holes.length === 0 ? [] : [mtuWarning(holes)]);
  }

  startController({
    reconcile,
    resyncMs: intervalMs,
    retryMaxMs: intervalMs,
    failureMessage: "path MTU probe failed; will retry",
    clock,
    logger,
    signal,
  });
  return warnings;
}

function takeInTurn<T>(all: readonly T[], turn: number, count: number): readonly T[] {
  const start = (turn * count) % Math.max(1, all.length);
  return [...all.slice(start), ...all.slice(0, start)].slice(0, count);
}

type MtuPath = { readonly name: string; readonly mtu: number };

function mtuWarning(paths: readonly MtuPath[]): NodeWarning {
  const describe = (node = "this node") => describeMtuBlackHole(node, paths);
  return nodeWarning("mtu_black_hole", (node) => describe(node).cause, {
    remedy: (node) => describe(node).remedy,
  });
}

/** Words the black holes between `node` and some peers, for both `status` and `doctor`. */
export function describeMtuBlackHole(
  node: string,
  paths: readonly MtuPath[],
): { readonly cause: string; readonly remedy: string } {
  const peers = paths
    .map(({ name }) => name)
    .sort()
    .join(", ");
  const mtu = Math.min(...paths.map((path) => path.mtu));
  const hosts = paths.length > 1 ? node : `${node} or ${peers}`;
  return {
    cause: `MTU black hole between ${node} and ${peers}: packets above about ${mtu} bytes are dropped, so connections between them hang`,
    remedy: `Lower the MTU on ${hosts} (ip link set dev INTERFACE mtu ${mtu}), or let ICMP "fragmentation needed" and "packet too big" through the firewalls between them`,
  };
}
