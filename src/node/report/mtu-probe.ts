// Detects an MTU black hole: a path that drops large packets without the ICMP error that would make
// TCP send smaller ones.

import { once } from "node:events";
import { connect } from "node:net";
import { type Abortable, onAbort } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { mtuProbeFirst } from "../../proxy/cluster-port-protocols.ts";
import { absorbErrors } from "../../proxy/io/sockets/connect-tcp.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";

/** Every IP network carries packets of this size. */
const minPacketBytes = 576;
/** The MTUs of common links and tunnels. */
const commonMtus = [1000, 1200, 1280, 1350, 1380, 1400, 1420, 1450, 1460, 1480, 1492, 1500, 8900];
const jumboPacketBytes = 9_000;
/** IP and TCP headers, with timestamps. */
const headerBytes = { IPv4: 52, IPv6: 72 };

const connectTimeoutMs = 1_000;
/** Less than the time for which the cluster port waits for a first byte. */
const echoTimeoutMs = 1_500;
/** Beyond this round trip, the timeout leaves no room for a retransmission and proves nothing. */
const promptMs = 600;

/** `silent`: connected, but no response. `failed`: not connected, or closed by the peer. */
export type EchoResult = "prompt" | "late" | "silent" | "failed";

/** Sends one probe. TCP splits it if it exceeds the MTU that the two hosts assume. */
export type Echo = (packetBytes: number) => Promise<EchoResult>;

/**
 * Returns the largest common MTU that passes, if larger packets vanish. A healthy path costs one
 * probe. Loss, overload and a dead node affect packets of every size, so a verdict takes five large
 * probes that all vanish, while small ones that are sent after them return promptly.
 */
export async function findMtuBlackHole(
  echo: Echo,
  largeBytes = jumboPacketBytes,
): Promise<number | undefined> {
  // A lost SYN says nothing about the size.
  const echoWithRetry: Echo = (bytes) =>
    echo(bytes).then((result) => (result === "failed" ? echo(bytes) : result));
  const compare = async (sizes: readonly number[]) => {
    const results = await Promise.all(
      [largeBytes, largeBytes, minPacketBytes, ...sizes].map(echoWithRetry),
    );
    const [first, second, small, ...rest] = results;
    if (first !== "silent" || second !== "silent" || small !== "prompt") return undefined;
    const passed = sizes.filter((_, index) => rest[index] === "prompt" || rest[index] === "late");
    return Math.max(minPacketBytes, ...passed);
  };
  if ((await echo(largeBytes)) !== "silent" || (await compare([])) === undefined) return undefined;
  return await compare(commonMtus.filter((bytes) => bytes < largeBytes));
}

/**
 * Probes a cluster port, each time on a new connection and without TLS, since both an established
 * connection and a handshake may be stuck on a large packet.
 */
export function createEcho(address: string, { signal }: Abortable): Echo {
  return (packetBytes) => sendProbe(address, packetBytes, signal).catch(() => "failed");
}

async function sendProbe(
  address: string,
  packetBytes: number,
  signal: AbortSignal,
): Promise<EchoResult> {
  const socket = connect({ ...splitPeerAddress(address), noDelay: true });
  absorbErrors(socket);
  using _close = { [Symbol.dispose]: () => socket.destroy() };
  await once(socket, "connect", { signal: timeoutSignal(connectTimeoutMs, signal) });
  const { promise, resolve } = Promise.withResolvers<EchoResult>();
  const sentAtMs = performance.now();
  const family = socket.remoteFamily === "IPv6" ? "IPv6" : "IPv4";
  socket.write(Buffer.alloc(packetBytes - headerBytes[family], mtuProbeFirst));
  socket.once("data", () => resolve(performance.now() - sentAtMs < promptMs ? "prompt" : "late"));
  socket.once("close", () => resolve("failed"));
  using _limit = onAbort(timeoutSignal(echoTimeoutMs, signal), () => {
    resolve(signal.aborted ? "failed" : "silent");
    // After a normal close, the kernel would retransmit the probe for minutes.
    socket.resetAndDestroy();
  });
  return await promise;
}
