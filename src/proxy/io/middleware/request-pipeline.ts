// Applies a route's middleware to a request: redirects, rate limits, authentication and headers.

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
import { ForwardAuthCheck } from "./forward-auth.ts";
import type { PasswordVerdict } from "./password-verifier.ts";
import {
  addressDenied,
  authFailureResponses,
  contentTooLarge,
  maintenanceResponse,
  redirectResponse,
  tooManyRequests,
} from "./responses.ts";

/** What a route requires besides forwarding. */
export type RoutePolicy = {
  readonly middleware?: RouteMiddleware | undefined;
  readonly authenticator?: LiveBackend | undefined;
  readonly redirectsToHttps?: boolean | undefined;
  /** Specific to this request. */
  readonly normalized?: NormalizedTarget | undefined;
};

type Source = { readonly origin: ClientOrigin; readonly context: ProxyContext };

type Verdict = LocalResponse | undefined | Promise<LocalResponse | undefined>;

const noMiddleware = new RouteMiddleware("/", {});

/** Whether the request can skip middleware, as most can. */
export function canSkipMiddleware(policy: RoutePolicy, { origin, context }: Source): boolean {
  if (policy.middleware !== undefined || policy.normalized !== undefined) return false;
  return (origin.isTls || !policy.redirectsToHttps) && !context.middleware.trusts(origin.address);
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
  readonly #client: ForwardedClient;
  readonly #target: string;
  readonly #lines: string;

  constructor(head: RequestHead, policy: RoutePolicy, { origin, context }: Source) {
    const { middleware = noMiddleware, normalized } = policy;
    this.head = head;
    this.middleware = middleware;
    this.#policy = policy;
    this.#context = context;
    this.#target = normalized?.target ?? head.target;
    this.#lines = sliceForwardedFields(head);
    const isTrusted = (address: string) =>
      context.middleware.trusts(address) || middleware.trustedProxies?.has(address) === true;
    const isCdn = (address: string) => context.middleware.isCdn(address);
    const peer = { address: origin.address, isTls: origin.isTls, host: head.host };
    this.#client = isTrusted(peer.address)
      ? resolveForwardedClient(peer, head.text.slice(head.fieldsStart), isTrusted, isCdn)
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
    const { options, limiter, allowList } = this.middleware;
    const { address } = this.#client;
    if (allowList?.has(address) === false) return addressDenied(address);
    const refusal = this.#policy.normalized?.refusal;
    if (refusal !== undefined) return { status: 400, message: refusal };
    const secure = this.#secureLocation();
    if (secure !== undefined) return this.#redirect(secure, true);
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
    return this.middleware.responseLines(
      head + (this.forwardAuth?.cookieLines ?? ""),
      this.#client,
    );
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

  #secureLocation(): string | undefined {
    const { isTls, trustedLines } = this.#client;
    if (!this.#policy.redirectsToHttps || isTls || isAcmeChallenge(this.#target)) return undefined;
    const name = normalizeHostName(this.head.host);
    const port = this.#context.findHttpsPort(name);
    if (port === undefined) return undefined;
    // A client behind another proxy does not see this proxy's ports.
    const isDefaultPort = port === 443 || trustedLines !== undefined;
    return `https://${name}${isDefaultPort ? "" : `:${port}`}${this.#target}`;
  }

  #redirect(location: string, isPermanent: boolean): LocalResponse {
    const { method } = this.head;
    return redirectResponse(location, {
      isPermanent,
      isRead: method === "get" || method === "head",
    });
  }
}
