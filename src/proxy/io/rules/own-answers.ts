import { formatSeconds } from "../../../lib/units.ts";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { OwnAnswer } from "../http1/answers.ts";

/** The error and redirect responses that middleware generates. */

export const notAdmitted: Record<"invalid" | "busy", OwnAnswer> = {
  invalid: {
    status: 401,
    fields: 'WWW-Authenticate: Basic realm="restricted", charset="UTF-8"\r\n',
  },
  busy: {
    ...tooMany(1_000),
    message: "Cannot verify the password right now. Try again in a moment.",
  },
};

export function tooMany(waitMs: number): OwnAnswer {
  return { status: 429, fields: `Retry-After: ${Math.ceil(waitMs / 1_000)}\r\n` };
}

export function tooLarge(maxBytes: number): OwnAnswer {
  return {
    status: 413,
    message: `The request body exceeds this route's limit of ${maxBytes} bytes.`,
  };
}

export function tooLate(key: string, ms: number): OwnAnswer {
  return { status: 504, message: `The route's ${key} of ${formatSeconds(ms)} was exceeded.` };
}

export function maintenance({ maintenancePage: text }: RouteOptions): OwnAnswer {
  return {
    status: 503,
    message: "This service is down for maintenance.",
    page: text === undefined ? undefined : { type: "text/html; charset=utf-8", text },
    fields: "Retry-After: 30\r\nCache-Control: no-store\r\n",
  };
}

/** Uses 307 or 308 for other methods than GET and HEAD, since 301 and 302 make clients use GET. */
export function redirect(
  location: string,
  { isPermanent, isRead }: { readonly isPermanent: boolean; readonly isRead: boolean },
): OwnAnswer {
  const [ofReads, ofOthers] = isPermanent ? [301, 308] : [302, 307];
  return { status: isRead ? ofReads : ofOthers, fields: `Location: ${location}\r\n` };
}
