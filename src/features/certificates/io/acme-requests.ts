// Adds timeouts and cancellation to ACME requests, and maps their failures to `CertificateError`.

import "../../../transport/io/pki/reflect-metadata.ts";
import { AsyncLocalStorage } from "node:async_hooks";
import acme from "acme-client";
import { z } from "zod";
import { ignoreCodes, messageOf } from "../../../lib/index.ts";
import { createProxyAgent, hasOutboundProxy, loadOutboundTrust } from "../../../lib/io/outbound.ts";
import { parseRetryAfter } from "../../../lib/io/retry-after.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import { issuerTimeoutMs } from "../types.ts";
import { NoncePool } from "./nonce-pool.ts";

const problemSchema = z
  .object({ type: z.string().default(""), detail: z.string().optional() })
  .catch({ type: "" });

const openPortsHint =
  "Check that the issuer can reach ports 80 and 443 on every address of the host name, through any firewall or NAT router.";
export const bindingHint = "Add --issuer-eab-kid and --issuer-eab-key-file to the node settings.";
/** Keyed by the last segment of the error type (RFC 8555, section 6.7). */
const remedies: ReadonlyMap<string | undefined, string> = new Map([
  ["connection", openPortsHint],
  ["tls", openPortsHint],
  ["unauthorized", "Check that the host name also points to this cluster from the internet."],
  ["dns", "Check that the host name exists in public DNS."],
  ["caa", "Allow this issuer in the CAA records of the host name."],
  ["invalidContact", "Change --issuer-email in the node settings."],
  ["externalAccountRequired", bindingHint],
  ["invalidProfile", "Change --issuer-profile in the node settings."],
]);

const signals = new AsyncLocalStorage<AbortSignal>();
const nonces = new NoncePool();

// The library retries failed requests, including orders, with waits that cannot be aborted, and
// keeps only the text of an error. Its HTTP client is the supported way to override that.
const { interceptors, defaults } = acme.axios;
defaults.maxContentLength = 2 ** 20;
interceptors.request.clear();
interceptors.response.clear();
interceptors.request.use((request) => {
  loadOutboundTrust();
  // Without the daemon's own setting, the library follows HTTPS_PROXY.
  if (hasOutboundProxy()) {
    request.httpsAgent = createProxyAgent(new URL(request.url ?? ""));
    if (request.httpsAgent === undefined) request.proxy = false;
  }
  // The library sends HEAD only to get a nonce.
  const nonce = request.method === "head" ? nonces.take(request.url ?? "") : undefined;
  if (nonce !== undefined) {
    const headers = { "replay-nonce": nonce };
    request.adapter = async (config) => ({
      status: 200,
      statusText: "",
      headers,
      data: "",
      config,
    });
  }
  return Object.assign(request, { signal: signals.getStore() });
});
interceptors.response.use((response) => {
  const { status, data, headers, config } = response;
  // The library repeats this request with the response's nonce.
  if (status >= 400 && problemSchema.parse(data).type.endsWith(":badNonce")) return response;
  const nonce: unknown = headers["replay-nonce"];
  if (config.method === "post" && typeof nonce === "string") nonces.add(config.url ?? "", nonce);
  if (status < 400) return response;
  throw toCertificateError(status, data, parseRetryAfter(headers, Date.now()));
});

/** Runs calls to the ACME library with a timeout. @throws CertificateError */
export async function callIssuer<T>(signal: AbortSignal, calls: () => Promise<T>): Promise<T> {
  const timeout = timeoutSignal(issuerTimeoutMs);
  try {
    return await signals.run(AbortSignal.any([signal, timeout]), calls);
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CertificateError) throw error;
    throw unreachableError(
      timeout.aborted ? `no response within ${formatSeconds(issuerTimeoutMs)}` : messageOf(error),
    );
  }
}

export const ignoreRefused = ignoreCodes("refused");

/** Builds the error for an order, or another request, that has failed permanently. */
export function orderRejectedError(problem: unknown, subject = "order"): CertificateError {
  const { type, detail = "the order is no longer valid" } = problemSchema.parse(problem);
  const reason = type.split(":").at(-1);
  return new CertificateError("refused", {
    reason,
    cause: `The issuer rejected the ${subject}: ${detail}`,
    remedy:
      remedies.get(reason) ??
      "If this persists, set `tls: local` or `certificate` in its ingress rule.",
  });
}

function toCertificateError(
  status: number,
  body: unknown,
  waitMs: number | undefined,
): CertificateError {
  const { type, detail = `status ${status}` } = problemSchema.parse(body);
  if (status === 429 || type.endsWith(":rateLimited")) {
    const cause = `The issuer's rate limit was reached: ${detail}`;
    const remedy =
      "Skein retries when the limit allows. Until then you can set `tls: local` in the ingress rule.";
    return new CertificateError("limit", { cause, remedy, waitMs });
  }
  // An error without a type does not come from the issuer, so the order is still valid.
  const isTransient = status >= 500 || (type === "" && status !== 404);
  return isTransient
    ? unreachableError(detail, waitMs)
    : orderRejectedError({ type, detail }, "request");
}

function unreachableError(reason: string, waitMs?: number): CertificateError {
  return new CertificateError("away", {
    cause: `The issuer cannot be reached: ${reason}`,
    remedy: "Skein retries automatically. Without internet access, use --issuer local.",
    waitMs,
  });
}
