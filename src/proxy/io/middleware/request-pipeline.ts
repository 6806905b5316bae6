// Applies a route's middleware to a request: redirects, rate limits, authentication and headers.
// The order is: a CORS preflight, trusted proxies and `allow`, the HTTPS redirect, maintenance, the
// rate limit, authentication, `redirect`, and then the changes to the request and to its response.

import { splitServiceKey } from "../../../lib/index.ts";
import type { NormalizedTarget } from "../../host-router.ts";
import { normalizeHostName } from "../../http/client-hello.ts";
import { type RequestHead, sliceForwardedFields } from "../../http/http-head.ts";
import { type Coding, negotiateCoding } from "../../middleware/compression.ts";
import { type ForwardedClient, resolveForwardedClient } from "../../middleware/forwarded.ts";
import { isAcmeChallenge, RouteMiddleware } from "../../middleware/route-middleware.ts";
import type { ProxyContext } from "../context.ts";
import type { LocalResponse } from "../http1/local-response.ts";
import type { ClientOrigin } from "../http1/origin.ts";
import type { LiveBackend } from "../upstream/find-endpoint.ts";
import { checkClient } from "./check-client.ts";
import { ForwardAuthCheck } from "./forward-auth.ts";
import type { PasswordVerdict } from "./password-verifier.ts";
import {
  authFailureResponses,
  contentTooLarge,
  httpsUnavailable,
  maintenanceResponse,
  redirectResponse,
  tooManyRequests,
} from "./responses.ts";

/** What a route requires besides forwarding. */
export type RoutePolicy = {
  readonly backend: LiveBackend;
  readonly middleware?: RouteMiddleware | undefined;
  readonly authenticator?: LiveBackend | undefined;
  readonly redirectsToHttps?: boolean | undefined;
  readonly requiresHttps?: boolean | undefined;
  /** Specific to this request. */
  readonly normalized?: NormalizedTarget | undefined;
};

type Source = { readonly origin: ClientOrigin; readonly context: ProxyContext };

type Verdict = LocalResponse | undefined | Promise<LocalResponse | undefined>;

const noMiddleware = new RouteMiddleware("/", {});

/** Whether the request can skip middleware, as most can. */
export function canSkipMiddleware(policy: RoutePolicy, { origin, context }: Source): boolean {
  if (policy.middleware !== undefined || policy.normalized !== undefined) return false;
  const checksScheme = !origin.isTls && (policy.redirectsToHttps || policy.requiresHttps);
  return !checksScheme && !context.middleware.trusts(origin.address);
}

/** One request, as seen through its route's middleware and any trusted proxies. */
export class RequestPipeline {
  readonly head: RequestHead;
  readonly middleware: RouteMiddleware;
  /** The client to balance by. A trusted proxy's connection carries many clients' requests. */
  readonly origin: ClientOrigin;
  readonly forwardAuth: ForwardAuthCheck | undefined;
  readonly #policy: RoutePolicy;
  readonly #context: ProxyContext;
  readonly #peer: ClientOrigin;
  readonly #client: ForwardedClient;
  readonly #target: string;
  readonly #lines: string;

  constructor(head: RequestHead, policy: RoutePolicy, { origin, context }: Source) {
    const { middleware = noMiddleware, normalized } = policy;
    this.head = head;
    this.middleware = middleware;
    this.#policy = policy;
    this.#context = context;
    this.#peer = origin;
    this.#target = normalized?.target ?? head.target;
    this.#lines = sliceForwardedFields(head);
    const isTrusted = (address: string) =>
      context.middleware.trusts(address) || middleware.trustedProxies?.has(address) === true;
    const isCdn = (address: string) => context.middleware.isCdn(address);
    const peer = { address: origin.address, isTls: origin.isTls, host: head.host };
    this.#client = isTrusted(peer.address)
      ? resolveForwardedClient(peer, this.#allLines, isTrusted, isCdn)
      : peer;
    const { address, isTls } = this.#client;
    this.origin = this.#client === peer ? origin : { ...origin, address, isTls, pins: undefined };
    if (middleware.options.forwardAuth === undefined) return;
    const method = head.startLine.slice(0, head.startLine.indexOf(" "));
    this.forwardAuth = new ForwardAuthCheck(
      { method, host: head.host, target: this.#target, lines: this.#lines, address, isTls },
      context,
    );
  }

  /**
   * Returns the response of the first middleware that stops the request. Async for new credentials
   * and for forward authentication.
   */
  evaluate(): Verdict {
    const { options, limiter, cors } = this.middleware;
    // First, as in ingress-nginx: a preflight has no credentials, and this one reaches no replica.
    if (cors?.answersPreflight(this.head.startLine, this.#lines)) return { status: 204 };
    const { address } = this.#client;
    const denial = this.#checkClient();
    if (denial !== undefined) return denial;
    const refusal = this.#policy.normalized?.refusal;
    if (refusal !== undefined) return { status: 400, message: refusal };
    const insecure = this.#checkScheme();
    if (insecure !== undefined) return insecure;
    if (options.isInMaintenance) return maintenanceResponse(options);
    // Not the turn's cached time: another worker may have updated the bucket since.
    const waitMs = limiter?.take(address, performance.now(), this.#context.middleware.buckets) ?? 0;
    if (waitMs > 0) return tooManyRequests(waitMs);
    if (options.users === undefined) return this.#evaluateAfterPassword("valid");
    const verdict = this.#context.middleware.passwords.check(this.#lines, options.users, address);
    if (typeof verdict === "string") return this.#evaluateAfterPassword(verdict);
    return verdict.then((found) => this.#evaluateAfterPassword(found));
  }

  /** The request line and header fields to send upstream. */
  get forwardedHead(): string {
    const [method, , version] = this.head.startLine.split(" ");
    const target = this.middleware.targetFor(this.#target);
    return `${method} ${target} ${version}${this.middleware.requestLines(this.#lines, this.#client)}`;
  }

  /** The content coding that the client accepts. */
  get coding(): Coding | undefined {
    return this.head.isHttp10 || this.head.method === "head"
      ? undefined
      : negotiateCoding(this.#lines);
  }

  processResponseHead(head: string): string {
    const lines = this.middleware.responseLines(
      head + (this.forwardAuth?.cookieLines ?? ""),
      this.#client,
    );
    return this.middleware.cors?.responseLines(lines, this.#lines) ?? lines;
  }

  /** Applies the response header middleware to a locally generated response. */
  decorate(response: LocalResponse): LocalResponse {
    return { ...response, fields: this.processResponseHead(response.fields ?? "") };
  }

  #evaluateAfterPassword(verdict: PasswordVerdict): Verdict {
    if (verdict !== "valid") return authFailureResponses[verdict];
    if (this.forwardAuth === undefined) return this.#evaluateAdmitted();
    return this.forwardAuth
      .run(this.middleware.authRequests, this.#policy.authenticator)
      .then((denial) => denial ?? this.#evaluateAdmitted());
  }

  #evaluateAdmitted(): LocalResponse | undefined {
    const {
      redirect,
      redirectParts,
      maxBodyBytes = Number.POSITIVE_INFINITY,
    } = this.middleware.options;
    const loop = this.middleware.detectLoop(this.#target, this.#client);
    if (loop !== undefined) return { status: 404, message: loop };
    const location = this.middleware.locationFor(this.#target, this.#client);
    if (redirectParts) return { status: redirectParts.status, fields: `Location: ${location}\r\n` };
    if (location !== undefined) return this.#redirect(location, redirect?.isPermanent === true);
    return this.head.contentLength > maxBodyBytes ? contentTooLarge(maxBodyBytes) : undefined;
  }

  #checkClient(): LocalResponse | undefined {
    if (this.middleware.allowList === undefined) return undefined;
    const { namespace } = splitServiceKey(this.#policy.backend.service);
    const request = { origin: this.#peer, lines: this.#allLines, namespace };
    return checkClient(this.middleware, request, this.#context);
  }

  /** Returns the response to a request that must not be served over plain HTTP. */
  #checkScheme(): LocalResponse | undefined {
    const { isTls, trustedLines } = this.#client;
    if (isTls) return undefined;
    const needsHttps = this.#policy.requiresHttps === true && !this.#claimsTls();
    const prefersHttps = this.#policy.redirectsToHttps && !isAcmeChallenge(this.#target);
    if (!needsHttps && !prefersHttps) return undefined;
    const name = normalizeHostName(this.head.host);
    const port = this.#context.findHttpsPort(name);
    const isReady = port !== undefined && this.#context.keys.certificateFor(name) !== undefined;
    if (!needsHttps && !isReady) return undefined;
    // A client behind another proxy does not see this proxy's ports.
    const publicPort = trustedLines === undefined ? port : 443;
    const hasPassword = this.middleware.options.users !== undefined;
    if (publicPort === undefined)
      return { ...httpsUnavailable, ...(hasPassword && { deniedBy: "basic_auth" }) };
    const authority = publicPort === 443 ? name : `${name}:${publicPort}`;
    return this.#redirect(`https://${authority}${this.#target}`, true);
  }

  /**
   * Whether an untrusted proxy says that it has terminated TLS. Its clients would be redirected
   * forever, and a client that forges the header exposes only its own password.
   */
  #claimsTls(): boolean {
    return resolveForwardedClient(this.#client, this.#allLines, () => false).isTls;
  }

  /** The header lines, including those that are not forwarded. */
  get #allLines(): string {
    return this.head.text.slice(this.head.fieldsStart);
  }

  #redirect(location: string, isPermanent: boolean): LocalResponse {
    const { method } = this.head;
    return redirectResponse(location, {
      isPermanent,
      isRead: method === "get" || method === "head",
    });
  }
}
