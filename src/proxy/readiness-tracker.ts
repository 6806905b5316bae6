// Decides which nodes should get outside traffic, from repeated checks of their proxies. The address
// hook and the firewall hook both follow this rule.

import type { Abortable, NodeId } from "../lib/index.ts";
import type { ClusterNode } from "../model/state/index.ts";
import { isInService } from "../model/state/scheduling/shutdown.ts";
import type { Readiness } from "./readiness.ts";

export const probeIntervalMs = 1_000;
/** The consecutive results that change a node's readiness. A proxy restarts in less time. */
const probesToChange = 3;

type ProbeResult = Readiness | "unreachable";
export type ProbeProxy = (node: ClusterNode, options: Abortable) => Promise<ProbeResult>;
export type ProbeRound = ReadonlyMap<NodeId, ProbeResult>;

export async function probeProxies(
  nodes: readonly ClusterNode[],
  probe: ProbeProxy,
  options: Abortable,
): Promise<ProbeRound> {
  const results = nodes.map(async (node) => [node.id, await probe(node, options)] as const);
  return new Map(await Promise.all(results));
}

/** Smooths the results of the checks, so that a single lost one moves no traffic. */
export class ReadinessTracker {
  #history = new Map<NodeId, readonly boolean[]>();
  #ready: ReadonlySet<string>;

  /** `lastKnown` are the nodes that get traffic already, as after a change of leader. */
  constructor(lastKnown: readonly string[] = []) {
    this.#ready = new Set(lastKnown);
  }

  /**
   * Returns the ready nodes, and forgets those that the round leaves out. Returns undefined until
   * each of the last known nodes has passed one check, or has failed enough to be dropped.
   */
  record(round: ProbeRound): readonly NodeId[] | undefined {
    const history = new Map<NodeId, readonly boolean[]>();
    const ready: NodeId[] = [];
    for (const [id, result] of round) {
      const results = [...(this.#history.get(id) ?? []), result === "ready"].slice(-probesToChange);
      history.set(id, results);
      const staysReady = results.some(Boolean);
      const becomesReady = results.every(Boolean);
      if (this.#ready.has(id) ? staysReady : becomesReady) ready.push(id);
    }
    this.#history = history;
    const isInDoubt = [...history].some(
      ([id, results]) =>
        this.#ready.has(id) && !ready.includes(id) && results.length < probesToChange,
    );
    if (isInDoubt) return undefined;
    this.#ready = new Set(ready);
    return ready;
  }
}

/** A drain or a shutdown counts at once, without waiting for the checks to fail. */
export function selectServingNodes(
  nodes: readonly ClusterNode[],
  ready: readonly NodeId[],
): readonly ClusterNode[] {
  return nodes.filter((node) => ready.includes(node.id) && isInService(node));
}
