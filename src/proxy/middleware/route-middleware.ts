import { AllowList } from "../../model/spec/network/allow-list.ts";
import { parseAuthUrl } from "../../model/spec/network/auth-url.ts";
import type { ProxyOptions } from "../../model/spec/network/ingress-spec.ts";
import {
  isPathPrefix,
  replacePathPrefix,
  stripQuery,
  stripTrailingSlash,
} from "../http/url-path.ts";
import { AddressRanges } from "../ip-address.ts";
import { AuthRequestWriter } from "./auth-request.ts";
import { CorsPolicy } from "./cors.ts";
import { createFieldRemover, createFieldWriter } from "./field-lines.ts";
import { type ForwardedClient, formatForwardingHeaders } from "./forwarded.ts";
import { RateLimiter } from "./rate-limiter.ts";

type Origin = Pick<ForwardedClient, "host" | "isTls">;

/** A route's options, compiled into middleware. It is reused while the options stay the same. */
export class RouteMiddleware {
  readonly options: ProxyOptions;
  readonly trustedProxies: AddressRanges | undefined;
  readonly limiter: RateLimiter | undefined;
  readonly allowList: AllowList | undefined;
  readonly authRequests: AuthRequestWriter | undefined;
  readonly cors: CorsPolicy | undefined;
  /** Removes the fields that a client may not set, since some servers merge trailers into headers. */
  readonly filterTrailers: (lines: string) => string;
  readonly #removeIdentity: (lines: string) => string;
  readonly #path: string;
  readonly #setRequestFields: (lines: string) => string;
  readonly #setResponseFields: (lines: string) => string;
  readonly #setSecureResponseFields: (lines: string) => string;

  constructor(path: string, options: ProxyOptions, name = path) {
    const { trustedProxies, rateLimit, requestHeaders = [], responseHeaders = [], hsts } = options;
    this.options = options;
    this.trustedProxies = trustedProxies && new AddressRanges(trustedProxies);
    this.limiter = rateLimit && new RateLimiter(rateLimit, name);
    const { allow, forwardAuth } = options;
    const authUrl = forwardAuth && parseAuthUrl(forwardAuth.url);
    const identity = forwardAuth?.headers ?? [];
    this.allowList = allow && new AllowList(allow);
    this.authRequests = authUrl && new AuthRequestWriter(authUrl, forwardAuth);
    this.cors = options.cors && new CorsPolicy(options.cors);
    this.filterTrailers = createFieldRemover([
      ...identity,
      ...requestHeaders.map(({ name }) => name),
    ]);
    this.#removeIdentity = createFieldRemover(identity);
    this.#path = path;
    this.#setRequestFields = createFieldWriter(requestHeaders);
    this.#setResponseFields = createFieldWriter(responseHeaders);
    this.#setSecureResponseFields = createFieldWriter([
      ...responseHeaders,
      ...(hsts ? [hstsField(hsts)] : []),
    ]);
  }

  /** Returns the request target to send upstream. */
  targetFor(target: string): string {
    const { stripsPrefix, rewrite = stripsPrefix && "/" } = this.options;
    if (rewrite === undefined) return target;
    return this.options.rewritesWholePath
      ? rewrite + target.slice(stripQuery(target).length)
      : replacePathPrefix(target, this.#path, rewrite);
  }

  /** Returns the redirect location, if the route redirects. */
  locationFor(target: string, origin: Origin): string | undefined {
    const { redirect, redirectParts } = this.options;
    if (redirectParts) return formatOrigin(origin, redirectParts) + this.targetFor(target);
    if (redirect === undefined) return undefined;
    const { to, dropsPath } = redirect;
    return dropsPath || /[?#]/.test(to) ? to : replacePathPrefix(target, this.#path, to);
  }

  /** Returns an error message if the request is already at the redirect's target and would loop. */
  detectLoop(target: string, origin: Origin): string | undefined {
    const { redirect, redirectParts } = this.options;
    if (redirectParts && this.locationFor(target, origin) === formatOrigin(origin) + target)
      return `Redirect loop: the route for ${this.#path} redirects this URL to itself. Add a route that serves it.`;
    const here = redirect && URL.parse(formatOrigin(origin));
    const to = here && URL.parse(redirect.to, here.href);
    if (!to || to.origin !== here.origin) return undefined;
    if (!(isPathPrefix(this.#path, to.pathname) && isPathPrefix(to.pathname, stripQuery(target))))
      return undefined;
    return `Redirect loop: the route for ${this.#path} redirects to ${to.pathname}, which needs a route without a redirect.`;
  }

  requestLines(lines: string, client: ForwardedClient): string {
    const stripped = this.options.stripsPrefix ? this.#path : "";
    const prefix = stripTrailingSlash(client.prefix ?? "") + stripTrailingSlash(stripped);
    const forwarding = formatForwardingHeaders(client, client.host) + (client.trustedLines ?? "");
    const prefixLine = prefix && `X-Forwarded-Prefix: ${prefix}\r\n`;
    return this.#removeIdentity(this.#setRequestFields(lines + forwarding + prefixLine));
  }

  responseLines(lines: string, { isTls }: ForwardedClient): string {
    return isTls ? this.#setSecureResponseFields(lines) : this.#setResponseFields(lines);
  }
}

/** A new scheme implies its default port. */
function formatOrigin(
  { host, isTls }: Origin,
  parts: Omit<NonNullable<ProxyOptions["redirectParts"]>, "status"> = {},
): string {
  const scheme = parts.scheme ?? (isTls ? "https" : "http");
  const [, name = "", ownPort] = /^(.*?)(?::(\d+))?$/.exec(host) ?? [];
  const port = parts.port ?? (parts.scheme ? undefined : ownPort);
  const isDefault = port === undefined || Number(port) === (scheme === "https" ? 443 : 80);
  return `${scheme}://${parts.host ?? name}${isDefault ? "" : `:${port}`}`;
}

/**
 * Whether the target is an ACME challenge. A service may run its own ACME client over plain HTTP.
 */
export function isAcmeChallenge(target: string): boolean {
  return /^\/\.well-known\/acme-challenge\/[\w-]+$/.test(stripQuery(target));
}

function hstsField({
  maxAgeMs,
  includesSubdomains,
  isPreloaded,
}: NonNullable<ProxyOptions["hsts"]>) {
  const parts = [
    `max-age=${Math.floor(maxAgeMs / 1_000)}`,
    includesSubdomains && "includeSubDomains",
    isPreloaded && "preload",
  ];
  return { name: "Strict-Transport-Security", value: parts.filter(Boolean).join("; ") };
}
