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
import { clockProblemMs } from "./clock-warning.ts";
import { tryPort } from "./doctor-checks.ts";

export const dialBackProtocol = unaryProtocol({
  id: "/skein/dial-back/1",
  request: z.undefined(),
  response: z.object({
    port: z.string().max(32),
    /** The other's wall clock; absent from a node of an earlier version. */
    nowMs: z.number().optional(),
  }),
  timeoutMs: 4_000,
});

/** Asked at a time; one that can connect is proof. */
const maxAsked = 3;
/** Until the first answer, and afterwards. */
const firstMs = 1_000;
const intervalMs = 60_000;
/** While somebody may be setting the clock, or opening the port. */
const soonMs = 5_000;

type Answer = { readonly port: string; readonly aheadMs: number | undefined };

export type OthersView = {
  /**
   * Whether no other node can open a connection to this one, so that it is reached only over
   * the connections that it opened itself: behind NAT, say.
   */
  readonly isDialOutOnly: ReadableCell<boolean>;
  /** How far this machine's wall clock is ahead of the nearest of the others'; undefined before they say. */
  readonly clockAheadMs: ReadableCell<number | undefined>;
};

/**
 * How the others see this machine. They try to connect to it when asked, at the address that was
 * agreed and nowhere else, and tell what time it is.
 */
export function watchReachability(
  options: Pick<NodeContext, "self" | "state" | "network" | "clock" | "logger"> & Abortable,
): OthersView {
  const { self, network, state, clock, logger, signal } = options;
  const isDialOutOnly = new Cell(false);
  const clockAheadMs = new Cell<number | undefined>(undefined);
  const dialBack = serveUnary(options, dialBackProtocol, async (_, { from, signal: gone }) => {
    const address = state.get().nodes.get(from)?.address;
    const port = address === undefined ? "unknown" : await tryPort(address, gone);
    return { port, nowMs: clock.now() };
  });

  async function ask(node: NodeId): Promise<Answer | undefined> {
    try {
      const fromMs = clock.monotonic();
      const { port, nowMs } = await dialBack(node, undefined, { signal });
      // Written some time during the question, which takes seconds at the most.
      const halfwayMs = clock.now() - (clock.monotonic() - fromMs) / 2;
      return { port, aheadMs: nowMs === undefined ? undefined : halfwayMs - nowMs };
    } catch (error) {
      logger.debug({ peer: node, error: messageOf(error) }, "not told whether it reaches us");
      return undefined;
    }
  }

  /** Whether anybody has said something. */
  async function look(): Promise<boolean> {
    if (!state.get().nodes.has(self)) return false;
    const peers = [...network.connected.get()].slice(0, maxAsked);
    const answers = (await Promise.all(peers.map(ask))).filter((each) => each !== undefined);
    // Where one of the others has the same time, it is the rest who are wrong.
    const differences = answers.flatMap(({ aheadMs }) => aheadMs ?? []);
    clockAheadMs.set(differences.sort((a, b) => Math.abs(a) - Math.abs(b))[0]);
    const ports = answers.map(({ port }) => port).filter((port) => port !== "unknown");
    if (ports.length === 0) return false;
    const isShut = !ports.includes("open");
    if (isShut !== isDialOutOnly.get()) {
      logger.info({ isDialOutOnly: isShut }, "whether others can connect to this node");
    }
    isDialOutOnly.set(isShut);
    return true;
  }

  async function run(): Promise<void> {
    while (!signal.aborted) {
      // What nobody confirms any more may have been mended since.
      if (network.connected.get().size === 0) clockAheadMs.set(undefined);
      await whenCell(network.connected, ({ size }) => size > 0, { signal });
      const isKnown = await look();
      const isOff = Math.abs(clockAheadMs.get() ?? 0) >= clockProblemMs;
      if (isKnown && !isOff) await rest();
      else await clock.sleep(isKnown ? soonMs : firstMs, { signal });
    }
  }

  /** For the interval, unless somebody sets the wall clock. */
  async function rest(): Promise<void> {
    const [fromMs, wallFromMs] = [clock.monotonic(), clock.now()];
    for (let passedMs = 0; passedMs < intervalMs; passedMs = clock.monotonic() - fromMs) {
      if (Math.abs(clock.now() - wallFromMs - passedMs) >= clockProblemMs / 2) return;
      await clock.sleep(soonMs, { slackMs: soonMs / 10, signal });
    }
  }

  // Ends with the signal's reason, which is no news.
  run().catch(() => undefined);
  return { isDialOutOnly, clockAheadMs };
}
