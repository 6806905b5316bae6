import { once } from "node:events";
import { connect } from "node:net";
import { messageOf, raceAbort } from "../../lib/index.ts";
import { http } from "../../lib/io/http.ts";
import type { HealthProbeResult, Probes } from "../index.ts";

type HttpTarget = Parameters<Probes["http"]>[0];
type HttpAnswer = { readonly status: number; readonly location: string | undefined };

const redirectStatuses = [301, 302, 303, 307, 308];
/** As in the kubelet. */
const maxRequests = 10;

const passed: HealthProbeResult = { kind: "passed" };

/** HTTP, TCP and gRPC health probes from the host's network. Each opens a new connection. */
export const networkProbes: Probes = {
  http: (target, { signal }) => probeHttp(target, signal).catch(toFailedProbe),
  tcp: ({ address, port }, { signal }) =>
    probeTcp({ host: address, port }, signal).catch(toFailedProbe),
  grpc: async (target, { signal }) =>
    (await import("./grpc-probe.ts")).probeGrpc(target, signal).catch(toFailedProbe),
};

async function probeHttp(first: HttpTarget, signal: AbortSignal): Promise<HealthProbeResult> {
  let target = first;
  for (let requests = 0; requests < maxRequests; requests += 1) {
    const answer = await sendRequest(target, signal);
    const next = target.followsRedirects && findLocalRedirect(target, answer);
    if (!next) return toHttpResult(target, answer);
    target = next;
  }
  return { kind: "failed", message: `GET ${first.path} was redirected ${maxRequests} times.` };
}

/** The address never changes, so a container cannot make the daemon connect to another host. */
function findLocalRedirect(
  target: HttpTarget,
  { status, location }: HttpAnswer,
): HttpTarget | undefined {
  if (!location || !redirectStatuses.includes(status)) return undefined;
  const from = URL.parse(`${target.isTls ? "https" : "http"}://${target.host}${target.path}`);
  if (from === null) return undefined;
  const to = URL.parse(location, from.href);
  if (to?.hostname !== from.hostname || !["http:", "https:"].includes(to.protocol))
    return undefined;
  const isTls = to.protocol === "https:" || undefined;
  const defaultPort = isTls ? 443 : 80;
  const port = to.port === "" ? defaultPort : Number(to.port);
  return { ...target, isTls, port, host: to.host, path: to.pathname + to.search };
}

async function sendRequest(
  { address, port, path, host, headers: custom, isTls }: HttpTarget,
  signal: AbortSignal,
): Promise<HttpAnswer> {
  const { promise, resolve, reject } = Promise.withResolvers<HttpAnswer>();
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
    resolve({ status: response.statusCode ?? 0, location: response.headers.location });
    // The body is not needed, and may be endless.
    response.destroy();
  });
  request.on("error", reject);
  request.end();
  return await promise;
}

function toHttpResult(
  { path, host, headers: custom }: HttpTarget,
  { status }: HttpAnswer,
): HealthProbeResult {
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
function buildPodHeaders(custom: NonNullable<HttpTarget["headers"]>) {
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
  const socket = connect(target);
  await raceAbort(once(socket, "connect"), signal).finally(() => socket.destroy());
  return passed;
}

function toFailedProbe(error: unknown): HealthProbeResult {
  return { kind: "failed", message: messageOf(error) };
}
