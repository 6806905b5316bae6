import { AsyncLocalStorage } from "node:async_hooks";
import acme from "acme-client";
import { z } from "zod";
import { messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import { issuerCallMs } from "../parts.ts";

const problemSchema = z
  .object({ type: z.string().default(""), detail: z.string().optional() })
  .catch({ type: "" });

const reach = "See that ports 80 and 443 of all addresses of the name are open to the issuer.";
/** By the last part of the type: RFC 8555, section 6.7. */
const remedies: ReadonlyMap<string | undefined, string> = new Map([
  ["connection", reach],
  ["tls", reach],
  ["unauthorized", "See that the name leads to this cluster from outside too."],
  ["dns", "See that public DNS has the name."],
  ["caa", "Allow this issuer in the CAA records of the name."],
  ["invalidContact", "Start the daemons with another --issuer-email."],
  ["externalAccountRequired", "Start the daemons with an --issuer that needs no registration."],
]);

const signals = new AsyncLocalStorage<AbortSignal>();

// The library repeats failed requests, orders among them, in waits that nothing can end, and keeps
// only the text of a refusal. Its HTTP client is the place that it offers to change that.
const { interceptors, defaults } = acme.axios;
defaults.maxContentLength = 2 ** 20;
interceptors.request.clear();
interceptors.response.clear();
interceptors.request.use((request) => Object.assign(request, { signal: signals.getStore() }));
interceptors.response.use((response) => {
  const { status, data, headers } = response;
  if (status < 400 || problemSchema.parse(data).type.endsWith(":badNonce")) return response;
  throw failureOf(status, data, waitOf(headers["retry-after"]));
});

/** Runs calls of the library within a limit of time. @throws CertificateError */
export async function ask<T>(signal: AbortSignal, calls: () => Promise<T>): Promise<T> {
  const limit = timeoutSignal(issuerCallMs);
  try {
    return await signals.run(AbortSignal.any([signal, limit]), calls);
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CertificateError) throw error;
    throw away(
      limit.aborted ? `no answer within ${formatSeconds(issuerCallMs)}` : messageOf(error),
    );
  }
}

/** Of an order that is over. */
export function refusal(problem: unknown): CertificateError {
  const { type, detail = "the order is no longer valid" } = problemSchema.parse(problem);
  return new CertificateError("refused", {
    cause: `The issuer refuses: ${detail}`,
    remedy:
      remedies.get(type.split(":").at(-1)) ??
      "If that lasts, write `tls: local` in its rule, or give it a `certificate`.",
  });
}

function failureOf(status: number, body: unknown, waitMs: number | undefined): CertificateError {
  const { type, detail = `status ${status}` } = problemSchema.parse(body);
  if (status === 429 || type.endsWith(":rateLimited")) {
    const cause = `A limit of the issuer is reached: ${detail}`;
    const remedy =
      "It is ordered when the issuer allows it. Till then the rule can have `tls: local`.";
    return new CertificateError("limit", { cause, remedy, waitMs });
  }
  // Without a type it is not the issuer that speaks, and the order is as good as before.
  const isPassing = status >= 500 || (type === "" && status !== 404);
  return isPassing ? away(detail, waitMs) : refusal({ type, detail });
}

function away(why: string, waitMs?: number): CertificateError {
  return new CertificateError("away", {
    cause: `The issuer cannot be reached: ${why}`,
    remedy: "It is asked again by itself. A cluster without a way out takes --issuer local.",
    waitMs,
  });
}

/** `Retry-After` has seconds or a date. */
function waitOf(field: unknown): number | undefined {
  const text = String(field);
  const waitMs = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  return Number.isNaN(waitMs) ? undefined : waitMs;
}
