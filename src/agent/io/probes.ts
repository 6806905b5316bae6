import { connect } from "node:net";
import { messageOf, raceAbort } from "../../lib/index.ts";
import { http } from "../../lib/io/http.ts";
import type { ProbeResult, Probes } from "../index.ts";

const passed: ProbeResult = { kind: "passed" };

/** HTTP and TCP health probes from the host's network. Each opens a new connection. */
export const networkProbes: Probes = {
  http: (target, { signal }) => askHttp(target, signal).catch(asFailure),
  tcp: ({ address, port }, { signal }) => openTcp({ host: address, port }, signal).catch(asFailure),
};

async function askHttp(
  { address, port, path, host }: Parameters<Probes["http"]>[0],
  signal: AbortSignal,
): Promise<ProbeResult> {
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const headers = { host, "user-agent": "skein-health", connection: "close" };
  const target = { host: address, port, path, agent: false, headers, signal };
  const asking = http.request(target, (response) => {
    resolve(response.statusCode ?? 0);
    // The body is not needed, and may be endless.
    response.destroy();
  });
  asking.on("error", reject);
  asking.end();
  const status = await promise;
  if (status >= 200 && status <= 399) return passed;
  const answer = `GET ${path} answered with status ${status}.`;
  // Frameworks reject unknown hosts with these statuses, usually without explanation.
  const isRefusal = status === 400 || status === 403 || status === 421;
  const advice = ` The Host header was ${host}; set \`host\` in \`x-healthcheck\` to change it.`;
  return {
    kind: "failed",
    message: isRefusal ? answer + advice : answer,
    details: { httpStatus: status },
  };
}

async function openTcp(
  target: { readonly host: string; readonly port: number },
  signal: AbortSignal,
): Promise<ProbeResult> {
  signal.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const socket = connect(target);
  socket.once("connect", resolve);
  socket.on("error", reject);
  try {
    await raceAbort(promise, signal);
    return passed;
  } finally {
    socket.destroy();
  }
}

function asFailure(error: unknown): ProbeResult {
  return { kind: "failed", message: messageOf(error) };
}
