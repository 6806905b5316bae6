import { formatSeconds } from "../../../lib/units.ts";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { LocalResponse } from "../http1/local-response.ts";

/** The error and redirect responses that middleware generates. */

export const authFailureResponses: Record<"invalid" | "busy", LocalResponse> = {
  invalid: {
    status: 401,
    deniedBy: "basic_auth",
    fields: 'WWW-Authenticate: Basic realm="restricted", charset="UTF-8"\r\n',
  },
  busy: {
    ...tooManyRequests(1_000),
    message: "Cannot verify the password right now. Try again in a moment.",
  },
};

/** Why a private address does not count as `private`. */
const notPrivateCauses = {
  container:
    "Containers of other projects connect from it, so it does not count as `private`. To admit it, add it to the route's `allow`.",
  proxy:
    "It has forwarded the request for a client that is not private. If it is your proxy, name it in --trusted-proxy.",
};

export function addressDenied(
  address: string,
  cause?: keyof typeof notPrivateCauses,
): LocalResponse {
  const denial = `The address ${address} may not use this route.`;
  return {
    status: 403,
    message: cause === undefined ? denial : `${denial} ${notPrivateCauses[cause]}`,
    deniedBy: "allow",
  };
}

export const httpsUnavailable: LocalResponse = {
  status: 403,
  message:
    "This route needs HTTPS, which this node does not serve. Start the daemon with a free --https-port, or give the route `https_redirect: false` or an HTTP listener.",
};

export function tooManyRequests(waitMs: number): LocalResponse {
  return { status: 429, fields: `Retry-After: ${Math.ceil(waitMs / 1_000)}\r\n` };
}

export function contentTooLarge(maxBytes: number): LocalResponse {
  return {
    status: 413,
    message: `The request body exceeds this route's limit of ${maxBytes} bytes. Send less, or raise the route's max_body.`,
  };
}

export function gatewayTimeout(key: string, ms: number): LocalResponse {
  return {
    status: 504,
    message: `The route's ${key} of ${formatSeconds(ms)} was exceeded. Try again, or raise it.`,
  };
}

export function maintenanceResponse({ maintenancePage: text }: RouteOptions): LocalResponse {
  return {
    status: 503,
    message: "This service is down for maintenance. Try again later.",
    page: text === undefined ? undefined : { type: "text/html; charset=utf-8", text },
    fields: "Retry-After: 30\r\nCache-Control: no-store\r\n",
  };
}

/** Uses 307 or 308 for other methods than GET and HEAD, since 301 and 302 make clients use GET. */
export function redirectResponse(
  location: string,
  { isPermanent, isRead }: { readonly isPermanent: boolean; readonly isRead: boolean },
): LocalResponse {
  const [readStatus, otherStatus] = isPermanent ? [301, 308] : [302, 307];
  return { status: isRead ? readStatus : otherStatus, fields: `Location: ${location}\r\n` };
}
