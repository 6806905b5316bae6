import type { RouteOptions } from "../../model/spec/network/ingress-spec.ts";
import { isPrefix, pathOf, rebased, withoutLastSlash } from "../http/url-path.ts";
import { AddressRanges } from "../ip-address.ts";
import { fieldWriter } from "./field-lines.ts";
import { type Caller, forwardingLines } from "./forwarded.ts";
import { RateLimiter } from "./rate-limiter.ts";

/** A route's options, compiled into middleware. It is reused while the options stay the same. */
export class RouteRules {
  readonly options: RouteOptions;
  readonly trustedProxies: AddressRanges | undefined;
  readonly limiter: RateLimiter | undefined;
  readonly #path: string;
  readonly #ofRequest: (lines: string) => string;
  readonly #ofAnswer: (lines: string) => string;
  readonly #ofSecureAnswer: (lines: string) => string;

  constructor(path: string, options: RouteOptions, name = path) {
    const { trustedProxies, rateLimit, requestHeaders = [], responseHeaders = [], hsts } = options;
    this.options = options;
    this.trustedProxies = trustedProxies && new AddressRanges(trustedProxies);
    this.limiter = rateLimit && new RateLimiter(rateLimit, name);
    this.#path = path;
    this.#ofRequest = fieldWriter(requestHeaders);
    this.#ofAnswer = fieldWriter(responseHeaders);
    this.#ofSecureAnswer = fieldWriter([...responseHeaders, ...(hsts ? [hstsField(hsts)] : [])]);
  }

  /** Returns the request target to send upstream. */
  targetFor(target: string): string {
    const { stripsPrefix, rewrite = stripsPrefix && "/" } = this.options;
    return rewrite === undefined ? target : rebased(target, this.#path, rewrite);
  }

  /** Returns the redirect location, if the route redirects. */
  locationFor(target: string): string | undefined {
    const { redirect } = this.options;
    if (redirect === undefined) return undefined;
    const { to, dropsPath } = redirect;
    return dropsPath || /[?#]/.test(to) ? to : rebased(target, this.#path, to);
  }

  /** Returns an error message if the request is already at the redirect's target and would loop. */
  loopAt(target: string, { host, isTls }: Pick<Caller, "host" | "isTls">): string | undefined {
    const { redirect } = this.options;
    const here = redirect && URL.parse(`${isTls ? "https" : "http"}://${host}`);
    const to = here && URL.parse(redirect.to, here.href);
    if (!to || to.origin !== here.origin) return undefined;
    if (!(isPrefix(this.#path, to.pathname) && isPrefix(to.pathname, pathOf(target))))
      return undefined;
    return `Redirect loop: the route for ${this.#path} redirects to ${to.pathname}, which needs a route without a redirect.`;
  }

  requestLines(kept: string, caller: Caller): string {
    const stripped = this.options.stripsPrefix ? this.#path : "";
    const prefix = withoutLastSlash(caller.prefix ?? "") + withoutLastSlash(stripped);
    const said = forwardingLines(caller, caller.host) + (caller.vouched ?? "");
    return this.#ofRequest(kept + said + (prefix && `X-Forwarded-Prefix: ${prefix}\r\n`));
  }

  answerLines(lines: string, { isTls }: Caller): string {
    return isTls ? this.#ofSecureAnswer(lines) : this.#ofAnswer(lines);
  }
}

/**
 * Whether the target is an ACME challenge. A service may run its own ACME client over plain HTTP.
 */
export function isChallenge(target: string): boolean {
  return /^\/\.well-known\/acme-challenge\/[\w-]+$/.test(pathOf(target));
}

function hstsField({
  maxAgeMs,
  includesSubdomains,
  isPreloaded,
}: NonNullable<RouteOptions["hsts"]>) {
  const parts = [
    `max-age=${Math.floor(maxAgeMs / 1_000)}`,
    includesSubdomains && "includeSubDomains",
    isPreloaded && "preload",
  ];
  return { name: "Strict-Transport-Security", value: parts.filter(Boolean).join("; ") };
}
