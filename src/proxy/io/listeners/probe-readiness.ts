import { connect } from "node:net";
import { type Abortable, deadline } from "../../../lib/index.ts";
import { readTextBounded } from "../../../lib/io/bounded-stream.ts";
import { systemClock } from "../../../lib/io/system.ts";
import {
  impairments,
  type ProxyAddress,
  type Readiness,
  readinessPath,
  unreadyReasons,
} from "../../readiness.ts";

const timeoutMs = 2_000;

/** Checks a proxy as a load balancer does, which also works while that node's daemon is down. */
export async function probeReadiness(
  clusterPort: ProxyAddress,
  { signal, target = readinessPath }: Abortable & { readonly target?: string },
): Promise<Readiness | "unreachable"> {
  using limit = deadline(systemClock, { timeoutMs, signal });
  const socket = connect({ ...clusterPort, signal: limit.signal });
  socket.write(`GET ${target} HTTP/1.0\r\n\r\n`);
  // Every failure means the same to a client.
  const response = await readTextBounded(socket).catch(() => "");
  socket.destroy();
  signal.throwIfAborted();
  const known = ["ready", ...unreadyReasons, ...impairments] as const;
  return known.find((body) => response.endsWith(`\r\n\r\n${body}\n`)) ?? "unreachable";
}
