// Repeats a join while the cluster is slow or has no leader. A wrong address or token fails at once.

import { once } from "node:events";
import { connect } from "node:net";
import { type Abortable, backoffMs, type Clock, type Random } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { mtuProbeFirst } from "../../proxy/cluster-port-protocols.ts";
import { absorbErrors } from "../../proxy/io/sockets/connect-tcp.ts";
import { NetworkError } from "../../transport/index.ts";
import { IncompleteJoinError } from "../../transport/io/join/join.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import { slowJoinLimitMinutes } from "../settings.ts";

const backoff = { initialMs: 1_000, maxMs: 15_000 };
/** Long enough for several elections. After that, the quorum is probably lost. */
const leaderlessLimitMs = 120_000;
/** The kernel accepts a connection, however busy the host is. */
const connectTimeoutMs = 3_000;
/** The echo comes from the proxy, which may have to wait for a core. */
const echoTimeoutMs = 10_000;

export type RetryJoinOptions = Abortable & {
  readonly clock: Clock;
  readonly random: Random;
  /** Called before each pause, with a sentence for the user. */
  readonly onRetry: (message: string) => void;
};

/**
 * @throws the error of `join`, which is `no_quorum` if the cluster stays without a leader, or
 * NetworkError `unreachable` if it stays slow.
 */
export async function retryJoinWhileSlow<Result>(
  join: () => Promise<Result>,
  { clock, random, onRetry, signal }: RetryJoinOptions,
): Promise<Result> {
  const giveUpAtMs = clock.monotonic() + slowJoinLimitMinutes * 60_000;
  let leaderlessSinceMs: number | undefined;
  for (let retry = 0; ; retry += 1) {
    try {
      return await join();
    } catch (error) {
      if (!(error instanceof IncompleteJoinError)) throw error;
      const isSlow = await isClusterSlow(error, signal);
      signal.throwIfAborted();
      const nowMs = clock.monotonic();
      if (isSlow) {
        leaderlessSinceMs = undefined;
        if (nowMs >= giveUpAtMs) {
          const text = `The cluster was too slow to admit this node within ${slowJoinLimitMinutes} minutes: ${error.problems}. Check the load of its nodes, then try again.`;
          throw new NetworkError("unreachable", text, { cause: error });
        }
        onRetry(`The cluster is slow to admit this node: ${error.problems}. Trying again.`);
      } else if (error.code === "no_quorum") {
        leaderlessSinceMs ??= nowMs;
        if (nowMs >= Math.min(giveUpAtMs, leaderlessSinceMs + leaderlessLimitMs)) throw error;
        onRetry(`The cluster has no leader to admit this node: ${error.problems}. Trying again.`);
      } else {
        throw error;
      }
    }
    // Jitter keeps nodes that were started together from retrying together.
    await clock.sleep(backoffMs(retry, backoff) * (0.5 + random.next()), { signal });
  }
}

/** A stalled handshake alone proves nothing: a wrong or filtered address looks the same. */
async function isClusterSlow(
  { failures }: IncompleteJoinError,
  signal: AbortSignal,
): Promise<boolean> {
  if (failures.some(({ kind }) => kind === "interrupted")) return true;
  const stalled = failures.filter(({ kind }) => kind === "stalled");
  const results = await Promise.all(stalled.map(({ seed }) => isClusterPort(seed, signal)));
  return results.includes(true);
}

/** Whether the address echoes the first byte of an MTU probe, as the cluster port does. */
async function isClusterPort(address: string, signal: AbortSignal): Promise<boolean> {
  const socket = connect(splitPeerAddress(address));
  absorbErrors(socket);
  try {
    await once(socket, "connect", { signal: timeoutSignal(connectTimeoutMs, signal) });
    socket.write(Uint8Array.of(mtuProbeFirst));
    // Unlike `data`, this event also ends the wait if the peer closes the connection.
    await once(socket, "readable", { signal: timeoutSignal(echoTimeoutMs, signal) });
    const response: Buffer | null = socket.read();
    return response?.[0] === mtuProbeFirst;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
