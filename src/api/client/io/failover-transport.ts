// API transport that fails over between several nodes.

import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { endpoints } from "../../contract/io/route-index.ts";
import { problemStatus } from "../../contract/problem.ts";
import type { HttpTransport } from "./http-transport.ts";
import { TransportError } from "./transport-error.ts";

export type FailoverHost = {
  /** The name shown in errors. */
  readonly name: string;
  /** Called again after a failure. */
  readonly open: () => HttpTransport;
};

const defaultProbeTimeoutMs = 5_000;

/**
 * Uses the first host that responds to a read-only probe. A write is sent once, to one host,
 * because it may have been applied even if the response is lost. The choice is sticky, since
 * uploaded blobs stay on the node that received them.
 */
export function failoverTransport(
  hosts: readonly FailoverHost[],
  { timeoutMs = defaultProbeTimeoutMs }: { readonly timeoutMs?: number } = {},
): HttpTransport {
  let chosen: { readonly host: FailoverHost; readonly transport: HttpTransport } | undefined;

  async function choose({ signal }: Abortable): Promise<HttpTransport> {
    const failures: unknown[] = [];
    const last = chosen;
    for (const host of new Set([...(last ? [last.host] : []), ...hosts])) {
      const transport = host === last?.host ? last.transport : host.open();
      try {
        await probe(host, transport, { signal, timeoutMs });
        chosen = { host, transport };
        return transport;
      } catch (error) {
        signal.throwIfAborted();
        failures.push(error);
      }
    }
    chosen = undefined;
    const isUntrusted = failures.every((error) => codeOf(error) === "not_trusted");
    throw new TransportError(
      isUntrusted ? "not_trusted" : "unreachable",
      ["Cannot use any of the hosts:", ...failures.map(messageOf)].join("\n  "),
    );
  }

  return {
    currentHost: () => chosen?.host.name,
    openExecStream: async (options) => await (await choose(options)).openExecStream(options),
    send: async (request) => {
      if (request.method === "GET" && chosen !== undefined) {
        const { host, transport } = chosen;
        const response = await transport.send(request).catch((error: unknown) => {
          if (codeOf(error) !== "unreachable") throw error;
          return undefined;
        });
        if (response !== undefined && response.status !== problemStatus.unreachable)
          return response;
        const next = await choose(request);
        // The daemon passed the probe, so the 503 is its own response.
        if (response !== undefined && chosen?.host === host) return response;
        if (response !== undefined) await Array.fromAsync(response.lines).catch(() => undefined);
        return await next.send(request);
      }
      const isUpload = typeof request.body === "object";
      const transport = (isUpload ? chosen?.transport : undefined) ?? (await choose(request));
      return await transport.send(request).catch((error: unknown) => {
        if (request.method === "GET" || isUpload || codeOf(error) !== "unreachable") throw error;
        const warning =
          "The change may have been applied, so it was not retried. Check its result before you repeat it.";
        throw new TransportError("unreachable", `${messageOf(error)}\n${warning}`, {
          cause: error,
        });
      });
    },
  };
}

/** Checks that a daemon responds. An unknown route or a rejected token still counts. */
async function probe(
  { name }: FailoverHost,
  transport: HttpTransport,
  { signal, timeoutMs }: Abortable & { readonly timeoutMs: number },
): Promise<void> {
  const timeout = timeoutSignal(timeoutMs);
  try {
    const { status, lines } = await transport.send({
      ...endpoints.whoami,
      body: undefined,
      signal: AbortSignal.any([signal, timeout]),
      onSent: () => undefined,
    });
    await Array.fromAsync(lines);
    if (status !== problemStatus.unreachable) return;
    throw new TransportError(
      "unreachable",
      `${name} is reachable, but its daemon is not accepting requests. Check the daemon's log there.`,
    );
  } catch (error) {
    if (!timeout.aborted) throw error;
    throw new TransportError(
      "unreachable",
      `${name} did not respond within ${formatSeconds(timeoutMs)}. Check that the node is up and reachable.`,
    );
  }
}
