import { connect } from "node:net";
import { messageOf, raceAbort } from "../../lib/index.ts";
import { http } from "../../lib/io/http.ts";
import type { HealthProbeResult, Probes } from "../index.ts";

const passed: HealthProbeResult = { kind: "passed" };

/** HTTP, TCP and gRPC health probes from the host's network. Each opens a new connection. */
export const networkProbes: Probes = {
  http: (target, { signal }) => probeHttp(target, signal).catch(toFailedProbe),
  tcp: ({ address, port }, { signal }) =>
    probeTcp({ host: address, port }, signal).catch(toFailedProbe),
  grpc: async (target, { signal }) =>
    (await import("./grpc-probe.ts")).probeGrpc(target, signal).catch(toFailedProbe),
};

async function probeHttp(
  { address, port, path, host, headers: custom, isTls }: Parameters<Probes["http"]>[0],
  signal: AbortSignal,
): Promise<HealthProbeResult> {
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const headers = {
    host,
    "user-agent": "skein-health",
    connection: "close",
    ...(custom && buildPodHeaders(custom)),
  };
  const target = { host: address, port, path, agent: false, headers, signal };
  const client = isTls ? (await import("node:https")).default : http;
  // A certificate rarely names the address of a pod.
  const request = client.request({ ...target, rejectUnauthorized: false }, (response) => {
    resolve(response.statusCode ?? 0);
    // The body is not needed, and may be endless.
    response.destroy();
  });
  request.on("error", reject);
  request.end();
  const status = await promise;
  if (status >= 200 && status <= 399) return passed;
  const message = `GET ${path} answered with status ${status}.`;
  // Frameworks reject unknown hosts with these statuses, usually without explanation.
  const isHostRejected = status === 400 || status === 403 || status === 421;
  const hint = ` The Host header was ${host}; set \`host\` in \`x-healthcheck\` to change it.`;
  return {
    kind: "failed",
    message: isHostRejected && !custom ? message + hint : message,
    details: { httpStatus: status },
  };
}

/** Applications match this user agent to exempt probes from logging, redirects and logins. */
function buildPodHeaders(custom: NonNullable<Parameters<Probes["http"]>[0]["headers"]>) {
  const fields = Map.groupBy(custom, ({ name }) => name.toLowerCase())
    .entries()
    .map(([name, all]) => [name, all.map(({ value }) => value).join(", ")] as const);
  return { "user-agent": "kube-probe/1.34", accept: "*/*", ...Object.fromEntries(fields) };
}

async function probeTcp(
  target: { readonly host: string; readonly port: number },
  signal: AbortSignal,
): Promise<HealthProbeResult> {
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

function toFailedProbe(error: unknown): HealthProbeResult {
  return { kind: "failed", message: messageOf(error) };
}
