// Applies a route's middleware to a request: redirects, rate limits, authentication and headers.

import type { Reading } from "../../host-router.ts";
import { keptFields, type RequestHead } from "../../http/http-head.ts";
import { hostName } from "../../http/server-name.ts";
import { acceptedCoding, type Coding } from "../../rules/compression.ts";
import { type Caller, callerBehind } from "../../rules/forwarded.ts";
import { isChallenge, RouteRules } from "../../rules/route-rules.ts";
import type { ProxyContext } from "../context.ts";
import type { OwnAnswer } from "../http1/answers.ts";
import type { Origin } from "../http1/origin.ts";
import { maintenance, notAdmitted, redirect, tooLarge, tooMany } from "./own-answers.ts";
import type { Verdict } from "./passwords.ts";

/** What a route requires besides forwarding. */
export type Demands = {
  readonly rules?: RouteRules | undefined;
  readonly redirectsToHttps?: boolean | undefined;
  /** Specific to this request. */
  readonly reading?: Reading | undefined;
};

type Source = { readonly origin: Origin; readonly context: ProxyContext };

const noRules = new RouteRules("/", {});

/** Whether the request can skip middleware, as most can. */
export function isUnruled(demands: Demands, { origin, context }: Source): boolean {
  if (demands.rules !== undefined || demands.reading !== undefined) return false;
  return (origin.isTls || !demands.redirectsToHttps) && !context.gate.trusts(origin.address);
}

/** One request, as seen through its route's middleware and any trusted proxies. */
export class RuledRequest {
  readonly head: RequestHead;
  readonly rules: RouteRules;
  /** The client to balance by. A trusted proxy's connection carries many clients' requests. */
  readonly origin: Origin;
  readonly #demands: Demands;
  readonly #context: ProxyContext;
  readonly #caller: Caller;
  readonly #target: string;
  readonly #lines: string;

  constructor(head: RequestHead, demands: Demands, { origin, context }: Source) {
    const { rules = noRules, reading } = demands;
    this.head = head;
    this.rules = rules;
    this.#demands = demands;
    this.#context = context;
    this.#target = reading?.target ?? head.target;
    this.#lines = keptFields(head);
    const isTrusted = (address: string) =>
      context.gate.trusts(address) || rules.trustedProxies?.has(address) === true;
    const peer = { address: origin.address, isTls: origin.isTls, host: head.host };
    this.#caller = isTrusted(peer.address)
      ? callerBehind(peer, head.text.slice(head.fieldsStart), isTrusted)
      : peer;
    const { address, isTls } = this.#caller;
    this.origin = this.#caller === peer ? origin : { ...origin, address, isTls, stays: undefined };
  }

  /**
   * Returns the response of the first middleware that stops the request. Async for new credentials.
   */
  judge(): OwnAnswer | undefined | Promise<OwnAnswer | undefined> {
    const { options, limiter } = this.rules;
    const { address } = this.#caller;
    const refusal = this.#demands.reading?.refusal;
    if (refusal !== undefined) return { status: 400, message: refusal };
    const secure = this.#secureLocation();
    if (secure !== undefined) return this.#redirect(secure, true);
    if (options.isInMaintenance) return maintenance(options);
    // Not the turn's cached time: another worker may have updated the bucket since.
    const waitMs = limiter?.take(address, performance.now(), this.#context.gate.buckets) ?? 0;
    if (waitMs > 0) return tooMany(waitMs);
    if (options.users === undefined) return this.#judgeAfter("valid");
    const verdict = this.#context.gate.passwords.check(this.#lines, options.users, address);
    if (typeof verdict === "string") return this.#judgeAfter(verdict);
    return verdict.then((found) => this.#judgeAfter(found));
  }

  /** The request line and header fields to send upstream. */
  get forwardedHead(): string {
    const [method, , version] = this.head.startLine.split(" ");
    const target = this.rules.targetFor(this.#target);
    return `${method} ${target} ${version}${this.rules.requestLines(this.#lines, this.#caller)}`;
  }

  /** The content coding that the client accepts. */
  get coding(): Coding | undefined {
    return this.head.isHttp10 || this.head.method === "head"
      ? undefined
      : acceptedCoding(this.#lines);
  }

  answerHead(head: string): string {
    return this.rules.answerLines(head, this.#caller);
  }

  /** Applies the response header middleware to a locally generated response. */
  own(answer: OwnAnswer): OwnAnswer {
    return { ...answer, fields: this.answerHead(answer.fields ?? "") };
  }

  #judgeAfter(verdict: Verdict): OwnAnswer | undefined {
    if (verdict !== "valid") return notAdmitted[verdict];
    const { redirect, maxBodyBytes = Number.POSITIVE_INFINITY } = this.rules.options;
    const loop = this.rules.loopAt(this.#target, this.#caller);
    if (loop !== undefined) return { status: 404, message: loop };
    const location = this.rules.locationFor(this.#target);
    if (location !== undefined) return this.#redirect(location, redirect?.isPermanent === true);
    return this.head.contentLength > maxBodyBytes ? tooLarge(maxBodyBytes) : undefined;
  }

  #secureLocation(): string | undefined {
    const { isTls, vouched } = this.#caller;
    if (!this.#demands.redirectsToHttps || isTls || isChallenge(this.#target)) return undefined;
    const name = hostName(this.head.host);
    const port = this.#context.httpsPortOf(name);
    if (port === undefined) return undefined;
    // A client behind another proxy does not see this proxy's ports.
    const isUsual = port === 443 || vouched !== undefined;
    return `https://${name}${isUsual ? "" : `:${port}`}${this.#target}`;
  }

  #redirect(location: string, isPermanent: boolean): OwnAnswer {
    const { method } = this.head;
    return redirect(location, { isPermanent, isRead: method === "get" || method === "head" });
  }
}
