// Asks peers to dial back, to detect NAT and to measure clock skew.

import { z } from "zod";
import {
  type Abortable,
  Cell,
  messageOf,
  type NodeId,
  type ReadableCell,
  whenCell,
} from "../../lib/index.ts";
import { serveUnary, unaryProtocol } from "../../transport/index.ts";
import type { NodeContext } from "../context.ts";
import { clockSkewWarningMs } from "./clock-warning.ts";
import { probePort } from "./doctor-checks.ts";

export const dialBackProtocol = unaryProtocol({
  id: "/skein/dial-back/1",
  request: z.undefined(),
  response: z.object({
    port: z.string().max(32),
    /** The peer's wall clock. */
    nowMs: z.number(),
  }),
  timeoutMs: 4_000,
});

/** Peers queried per round. One successful connection proves reachability. */
const maxPeers = 3;
/** The intervals before and after the first response. */
const initialIntervalMs = 1_000;
const intervalMs = 60_000;
/** The interval while the clock is skewed, and for detecting clock steps. */
const shortIntervalMs = 5_000;

type DialBackResult = { readonly port: string; readonly aheadMs: number };

export type NodeReachability = {
  /**
   * Whether this node accepts no inbound connections, as behind NAT, and is reachable only over
   * those that it opened.
   */
  readonly isDialOutOnly: ReadableCell<boolean>;
  /**
   * How far this node's wall clock is ahead of the closest peer's. Undefined until a peer responds.
   */
  readonly clockAheadMs: ReadableCell<number | undefined>;
  /** How far it is ahead of each peer that responded in the last round. */
  readonly clockOffsetsMs: ReadableCell<readonly number[]>;
};

/**
 * Serves and uses the dial-back protocol. A peer dials only the requester's committed address, and
 * returns its time.
 */
export function watchReachability(
  options: Pick<NodeContext, "self" | "state" | "network" | "clock" | "logger"> & Abortable,
): NodeReachability {
  const { self, network, state, clock, logger, signal } = options;
  const isDialOutOnly = new Cell(false);
  const clockAheadMs = new Cell<number | undefined>(undefined);
  const clockOffsetsMs = new Cell<readonly number[]>([]);
  const dialBack = serveUnary(options, dialBackProtocol, async (_, { from, signal: cancelled }) => {
    const address = state.get().nodes.get(from)?.address;
    const port = address === undefined ? "unknown" : await probePort(address, cancelled);
    return { port, nowMs: clock.now() };
  });

  async function queryPeer(node: NodeId): Promise<DialBackResult | undefined> {
    try {
      const fromMs = clock.monotonic();
      const { port, nowMs } = await dialBack(node, undefined, { signal });
      // Assume that the peer read its clock halfway through the request, which takes seconds at
      // most.
      const halfwayMs = clock.now() - (clock.monotonic() - fromMs) / 2;
      return { port, aheadMs: halfwayMs - nowMs };
    } catch (error) {
      logger.debug({ peer: node, error: messageOf(error) }, "dial-back request failed");
      return undefined;
    }
  }

  /** Queries the peers, and returns whether any gave a result. */
  async function probe(): Promise<boolean> {
    if (!state.get().nodes.has(self)) return false;
    const peers = [...network.connected.get()].slice(0, maxPeers);
    const results = (await Promise.all(peers.map(queryPeer))).filter((each) => each !== undefined);
    // Use the smallest offset: if one peer agrees with this clock, the others are wrong.
    const differences = results.map(({ aheadMs }) => aheadMs);
    clockOffsetsMs.set(differences);
    clockAheadMs.set(differences.sort((a, b) => Math.abs(a) - Math.abs(b))[0]);
    const ports = results.map(({ port }) => port).filter((port) => port !== "unknown");
    if (ports.length === 0) return false;
    const isUnreachable = !ports.includes("open");
    if (isUnreachable !== isDialOutOnly.get()) {
      logger.info({ isDialOutOnly: isUnreachable }, "inbound reachability changed");
    }
    isDialOutOnly.set(isUnreachable);
    return true;
  }

  async function run(): Promise<void> {
    while (!signal.aborted) {
      // Without peers, the last measurement may be out of date.
      if (network.connected.get().size === 0) {
        clockOffsetsMs.set([]);
        clockAheadMs.set(undefined);
      }
      await whenCell(network.connected, ({ size }) => size > 0, { signal });
      const isKnown = await probe();
      const isSkewed = Math.abs(clockAheadMs.get() ?? 0) >= clockSkewWarningMs;
      if (isKnown && !isSkewed) await waitForNextRound();
      else await clock.sleep(isKnown ? shortIntervalMs : initialIntervalMs, { signal });
    }
  }

  /** Waits for the interval, or until the wall clock is stepped. */
  async function waitForNextRound(): Promise<void> {
    const [fromMs, wallFromMs] = [clock.monotonic(), clock.now()];
    for (let passedMs = 0; passedMs < intervalMs; passedMs = clock.monotonic() - fromMs) {
      if (Math.abs(clock.now() - wallFromMs - passedMs) >= clockSkewWarningMs / 2) return;
      await clock.sleep(shortIntervalMs, { slackMs: shortIntervalMs / 10, signal });
    }
  }

  // Rejects only when aborted.
  run().catch(() => undefined);
  return { isDialOutOnly, clockAheadMs, clockOffsetsMs };
}
