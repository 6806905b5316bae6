import { randomUUID } from "node:crypto";
import { readFile, rm, statfs } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { codeOf, messageOf, type NodeId, onAbort, taskId } from "../../lib/index.ts";
import { openFile } from "../../lib/io/open-file.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import {
  openTunnel,
  type TlsIdentity,
  UnknownEndpointError,
} from "../../proxy/io/mesh/data-path.ts";
import { connectTcp } from "../../proxy/io/sockets/connect-tcp.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import { computeDiskSpace } from "./host-usage.ts";

/**
 * The host and network checks that `skein doctor` runs on a node. Failures are returned as results,
 * never thrown.
 */

export type PortState = "open" | "refused" | "timed_out" | "unreachable";

const connectMs = 2_000;
const syncRounds = 5;
const syncBytes = 4_096;

/** Tests a new TCP connection to `HOST:PORT`. */
export async function probePort(address: string, signal: AbortSignal): Promise<PortState> {
  const { promise, resolve } = Promise.withResolvers<PortState>();
  const { host, port } = splitPeerAddress(address);
  const socket = connect({ host, port });
  // After a stall, timers run before the events that arrived meanwhile. Read those first, or an
  // overloaded node would report its peers as outbound-only.
  const timeOut = () => setImmediate(() => resolve("timed_out"));
  using _limit = onAbort(timeoutSignal(connectMs, signal), timeOut);
  socket.once("connect", () => resolve("open"));
  socket.on("error", (error) => {
    const code = codeOf(error);
    resolve(
      code === "ECONNREFUSED" ? "refused" : code === "ETIMEDOUT" ? "timed_out" : "unreachable",
    );
  });
  return await promise.finally(() => socket.destroy());
}

/** A task that does not exist, so that the probe reaches no application. */
const probeEndpoint = { taskId: taskId("doctor"), target: 1 };

/**
 * Tests the proxy-to-proxy mTLS tunnel that requests take to a node. Returns the error, or
 * undefined if it works.
 */
export async function probeDataPath(
  node: { readonly id: NodeId; readonly address: string },
  identity: TlsIdentity,
): Promise<{ readonly message: string; readonly isTimeout: boolean } | undefined> {
  const { host, port } = splitPeerAddress(node.address);
  const connect = () => connectTcp({ host, port, timeoutMs: connectMs });
  try {
    const socket = await openTunnel(
      { nodeId: node.id, host, port, connect },
      probeEndpoint,
      identity,
    );
    socket.destroy();
    return undefined;
  } catch (error) {
    if (error instanceof UnknownEndpointError) return undefined;
    return { message: messageOf(error), isTimeout: codeOf(error) === "tunnel_timeout" };
  }
}

/** Returns the median duration of a small synced write in ms, or undefined if writing fails. */
export async function measureSync(directory: string): Promise<number | undefined> {
  const path = join(directory, `doctor-${randomUUID()}`);
  const times: number[] = [];
  try {
    await using file = await openFile(path, "wx", 0o600);
    for (let round = 0; round < syncRounds; round += 1) {
      const from = performance.now();
      await file.write(Buffer.alloc(syncBytes, round), 0, syncBytes, round * syncBytes);
      await file.datasync();
      times.push(performance.now() - from);
    }
  } catch {
    return undefined;
  } finally {
    // On a read-only file system, even removing a missing file fails.
    await rm(path, { force: true }).catch(() => undefined);
  }
  return times.sort((a, b) => a - b)[Math.floor(syncRounds / 2)];
}

export async function readDiskSpace(
  directory: string,
): Promise<{ readonly freeBytes: number; readonly capacityBytes: number } | undefined> {
  try {
    const { freeBytes, capacityBytes } = computeDiskSpace(await statfs(directory));
    return { freeBytes, capacityBytes };
  } catch {
    return undefined;
  }
}

/** Whether IPv4 forwarding, which containers need, is enabled. Undefined if unknown. */
export async function forwardsPackets(): Promise<boolean | undefined> {
  try {
    return (await readFile("/proc/sys/net/ipv4/ip_forward", "utf8")).trim() === "1";
  } catch {
    return undefined;
  }
}
