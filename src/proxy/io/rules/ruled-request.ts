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

/** What a route may ask for besides a replica. */
export type Demands = {
  readonly rules?: RouteRules | undefined;
  readonly redirectsToHttps?: boolean | undefined;
  /** Of this request alone. */
  readonly reading?: Reading | undefined;
};

type Source = { readonly origin: Origin; readonly context: ProxyContext };

const noRules = new RouteRules("/", {});

/** Whether a request goes on as it is, which most do. */
export function isUnruled(demands: Demands, { origin, context }: Source): boolean {
  if (demands.rules !== undefined || demands.reading !== undefined) return false;
  return (origin.isTls || !demands.redirectsToHttps) && !context.gate.trusts(origin.address);
}

/** A request as the rules of its route, and the proxies that it came by, make it. */
export class RuledRequest {
  readonly head: RequestHead;
  readonly rules: RouteRules;
  /** For the choice of a replica. A proxy's connection carries the requests of many clients. */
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

  /** The answer of the first rule that keeps it from a replica. A new password takes its time. */
  judge(): OwnAnswer | undefined | Promise<OwnAnswer | undefined> {
    const { options, limiter } = this.rules;
    const { address } = this.#caller;
    const refusal = this.#demands.reading?.refusal;
    if (refusal !== undefined) return { status: 400, message: refusal };
    const secure = this.#secureLocation();
    if (secure !== undefined) return this.#redirect(secure, true);
    if (options.isInMaintenance) return maintenance(options);
    // Not by the turn's clock: another worker may have used this bucket since that was read.
    const waitMs = limiter?.take(address, performance.now(), this.#context.gate.buckets) ?? 0;
    if (waitMs > 0) return tooMany(waitMs);
    if (options.users === undefined) return this.#judgeAfter("right");
    const verdict = this.#context.gate.passwords.check(this.#lines, options.users, address);
    if (typeof verdict === "string") return this.#judgeAfter(verdict);
    return verdict.then((found) => this.#judgeAfter(found));
  }

  /** Start line and fields for the replica. */
  get forwardedHead(): string {
    const [method, , version] = this.head.startLine.split(" ");
    const target = this.rules.targetFor(this.#target);
    return `${method} ${target} ${version}${this.rules.requestLines(this.#lines, this.#caller)}`;
  }

  /** In which its answer may come. */
  get coding(): Coding | undefined {
    return this.head.isHttp10 || this.head.method === "head"
      ? undefined
      : acceptedCoding(this.#lines);
  }

  answerHead(head: string): string {
    return this.rules.answerLines(head, this.#caller);
  }

  /** Rules for headers hold for the proxy's own answers too. */
  own(answer: OwnAnswer): OwnAnswer {
    return { ...answer, fields: this.answerHead(answer.fields ?? "") };
  }

  #judgeAfter(verdict: Verdict): OwnAnswer | undefined {
    if (verdict !== "right") return notAdmitted[verdict];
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
    // Who comes by another proxy does not see the ports of this one.
    const isUsual = port === 443 || vouched !== undefined;
    return `https://${name}${isUsual ? "" : `:${port}`}${this.#target}`;
  }

  #redirect(location: string, isPermanent: boolean): OwnAnswer {
    const { method } = this.head;
    return redirect(location, { isPermanent, isRead: method === "get" || method === "head" });
  }
}
