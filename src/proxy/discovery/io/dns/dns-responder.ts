// Answers a DNS query from the cluster's names, or forwards it to upstream servers.

import { randomInt } from "node:crypto";
import type { Answer } from "dns-packet";
import type { Resolution } from "../../resolution.ts";
import {
  bits,
  codes,
  datagramMaxBytes,
  headerBytes,
  internetClass,
  type Message,
  messageMaxBytes,
  type Question,
  readMessage,
  recordTypes,
  writeMessage,
} from "./dns-message.ts";
import { type Limits, Quota } from "./dns-quota.ts";
import { readAnswers, renamed, writeAnswers } from "./dns-records.ts";
import { type UpstreamSettings, Upstreams } from "./dns-upstreams.ts";

export type ResponderSettings = UpstreamSettings & {
  /** Receives the name as queried, without the trailing dot. It is empty for a malformed query. */
  readonly resolve: (name: string, source: string) => Promise<Resolution>;
  /** Limits on pending queries, applied separately to `resolve` and to upstream servers. */
  readonly questions: Limits;
};

type Query = Message & { readonly question: Question; readonly source: string };
type Outcome = Pick<Message, "flags" | "sections">;
type Meaning = Exclude<Resolution, { kind: "ignored" }>;

const plainMaxBytes = 512;
const badVersion = 1;
const failed: Outcome = { flags: codes.servFail };
const echoedBits = bits.opcode | bits.recursionDesired | bits.checkingDisabled;
const forwardedBits = bits.recursionDesired | bits.checkingDisabled | bits.authentic;

/** Turns the bytes of a query into the bytes of its response. */
export class Responder implements Disposable {
  readonly #resolve: ResponderSettings["resolve"];
  readonly #upstreams: Upstreams;
  // Separate quotas, so that dead upstream servers cannot block cluster names.
  readonly #resolving: Quota;
  readonly #forwarding: Quota;

  constructor(settings: ResponderSettings) {
    this.#resolve = settings.resolve;
    this.#upstreams = new Upstreams(settings);
    this.#resolving = new Quota(settings.questions);
    this.#forwarding = new Quota(settings.questions);
  }

  /** Returns undefined if the query gets no response. Never rejects. */
  async respond(bytes: Buffer, source: string, by: "udp" | "tcp"): Promise<Buffer | undefined> {
    if (bytes.length < headerBytes) return undefined;
    const [id, flags] = [bytes.readUInt16BE(0), bytes.readUInt16BE(2)];
    if (flags & bits.response) return undefined;
    const { question, edns: offered } = readMessage(bytes) ?? {};
    const meaning = await this.#meaningOf(question?.name ?? "", source);
    if (meaning.kind === "ignored") return undefined;
    const upperCode = offered?.version ? badVersion : 0;
    const edns = offered && { ...offered, maxBytes: datagramMaxBytes, version: 0, upperCode };
    const outcome: Outcome =
      question === undefined
        ? { flags: codes.formErr }
        : await this.#answer({ id, flags, question, edns, source }, meaning).catch(() => failed);
    // Without the RA bit, Go and glibc treat an empty answer as a referral and skip the server.
    const usual = bits.response | bits.recursionAvailable | (flags & echoedBits);
    const room = Math.min(Math.max(offered?.maxBytes ?? 0, plainMaxBytes), datagramMaxBytes);
    return writeMessage(
      { id, flags: usual | outcome.flags, question, sections: outcome.sections, edns },
      by === "udp" ? room : messageMaxBytes,
    );
  }

  [Symbol.dispose](): void {
    this.#upstreams[Symbol.dispose]();
  }

  async #meaningOf(name: string, source: string): Promise<Resolution> {
    using place = this.#resolving.take(source);
    if (place === undefined) return { kind: "ignored" };
    try {
      return await this.#resolve(name, source);
    } catch {
      return { kind: "failure" };
    }
  }

  async #answer(query: Query, meaning: Meaning): Promise<Outcome> {
    const { question } = query;
    const { name } = question;
    if (query.edns?.upperCode === badVersion) return { flags: 0 };
    const isTransfer = question.type === recordTypes.axfr || question.type === recordTypes.ixfr;
    if (query.flags & bits.opcode || isTransfer) return { flags: codes.notImp };
    switch (meaning.kind) {
      case "addresses": {
        const ttl = meaning.ttlSeconds;
        const addresses = asksFor(question, recordTypes.a) ? rotated(meaning.addresses) : [];
        return ours(
          question,
          addresses.map((data) => ({ type: "A", name, ttl, data })),
        );
      }
      case "pointer": {
        const pointer = { type: "PTR", name, ttl: meaning.ttlSeconds, data: meaning.name } as const;
        return ours(question, asksFor(question, recordTypes.ptr) ? [pointer] : []);
      }
      case "alias":
        return await this.#follow(query, meaning);
      case "outside":
        return (await this.#forward(query, meaning.servers)) ?? failed;
      case "none":
        return ours(question, [], codes.nxDomain);
      case "failure":
        return failed;
    }
  }

  async #follow(query: Query, to: Extract<Meaning, { kind: "alias" }>): Promise<Outcome> {
    const { question } = query;
    const target = renamed(question, to.name);
    const alias = {
      type: "CNAME",
      name: question.name,
      ttl: to.ttlSeconds,
      data: target.name,
    } as const;
    if (asksFor(question, recordTypes.cname)) return ours(question, [alias]);
    const reply = await this.#forward({ ...query, question: target }, to.servers);
    if (reply === undefined) return failed;
    return ours(
      question,
      [alias, ...readAnswers(reply)],
      reply.flags & (bits.code | bits.truncated),
    );
  }

  async #forward(query: Query, servers: readonly string[] | undefined) {
    using place = this.#forwarding.take(query.source);
    if (place === undefined) return undefined;
    return await this.#upstreams.ask({ ...query, flags: query.flags & forwardedBits }, servers);
  }
}

/**
 * Builds an authoritative answer. It has no SOA record, which prevents negative caching of a name
 * that is about to exist.
 */
function ours(question: Question, answers: readonly Answer[], flags = codes.noError): Outcome {
  return { flags: bits.authoritative | flags, sections: [writeAnswers(question, answers)] };
}

function asksFor(question: Question, type: number): boolean {
  return question.class === internetClass && [type, recordTypes.any].includes(question.type);
}

/** Rotates randomly. With a counter, a client that alternates two names would see a fixed order. */
function rotated(addresses: readonly string[]): readonly string[] {
  const first = randomInt(Math.max(addresses.length, 1));
  return [...addresses.slice(first), ...addresses.slice(0, first)];
}
