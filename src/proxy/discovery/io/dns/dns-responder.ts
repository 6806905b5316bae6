// Answers a DNS query from the cluster's names, or forwards it to upstream servers.

import { randomInt } from "node:crypto";
import packet, { type Answer } from "dns-packet";
import type { Resolution } from "../../resolution.ts";
import {
  type DnsMessage,
  type DnsQuestion,
  datagramMaxBytes,
  dnsHeaderBytes,
  flagBits,
  internetClass,
  messageMaxBytes,
  pointerTo,
  readMessage,
  recordFieldsBytes,
  recordTypes,
  responseCodes,
  writeMessage,
} from "./dns-message.ts";
import { DnsQuota, type DnsQuotaLimits } from "./dns-quota.ts";
import { DnsUpstreams, type UpstreamSettings } from "./dns-upstreams.ts";

export type ResponderSettings = UpstreamSettings & {
  /** Receives the name as queried, without the trailing dot. It is empty for a malformed query. */
  readonly resolve: (name: string, source: string) => Promise<Resolution>;
  /** Limits on pending queries, applied separately to `resolve` and to upstream servers. */
  readonly questions: DnsQuotaLimits;
};

type Query = DnsMessage & { readonly question: DnsQuestion; readonly source: string };
type Outcome = Pick<DnsMessage, "flags" | "sections">;

const plainMaxBytes = 512;
const badVersion = 1;
const failed: Outcome = { flags: responseCodes.servFail };
const echoedBits = flagBits.opcode | flagBits.recursionDesired | flagBits.checkingDisabled;
const forwardedBits = flagBits.recursionDesired | flagBits.checkingDisabled | flagBits.authentic;

/** Turns the bytes of a query into the bytes of its response. */
export class DnsResponder implements Disposable {
  readonly #resolve: ResponderSettings["resolve"];
  readonly #upstreams: DnsUpstreams;
  // Separate quotas, so that dead upstream servers cannot block cluster names.
  readonly #resolving: DnsQuota;
  readonly #forwarding: DnsQuota;

  constructor(settings: ResponderSettings) {
    this.#resolve = settings.resolve;
    this.#upstreams = new DnsUpstreams(settings);
    this.#resolving = new DnsQuota(settings.questions);
    this.#forwarding = new DnsQuota(settings.questions);
  }

  /** Returns undefined if the query gets no response. Never rejects. */
  async respond(
    bytes: Buffer,
    source: string,
    transport: "udp" | "tcp",
  ): Promise<Buffer | undefined> {
    if (bytes.length < dnsHeaderBytes) return undefined;
    const [id, flags] = [bytes.readUInt16BE(0), bytes.readUInt16BE(2)];
    if (flags & flagBits.response) return undefined;
    const { question, edns: offered } = readMessage(bytes) ?? {};
    const resolution = await this.#resolveWithinQuota(question?.name ?? "", source);
    if (resolution.kind === "ignored") return undefined;
    const upperCode = offered?.version ? badVersion : 0;
    const edns = offered && { ...offered, maxBytes: datagramMaxBytes, version: 0, upperCode };
    const outcome: Outcome =
      question === undefined
        ? { flags: responseCodes.formErr }
        : await this.#answer({ id, flags, question, edns, source }, resolution).catch(() => failed);
    // Without the RA bit, Go and glibc treat an empty answer as a referral and skip the server.
    const baseFlags = flagBits.response | flagBits.recursionAvailable | (flags & echoedBits);
    const maxBytes = Math.min(Math.max(offered?.maxBytes ?? 0, plainMaxBytes), datagramMaxBytes);
    return writeMessage(
      { id, flags: baseFlags | outcome.flags, question, sections: outcome.sections, edns },
      transport === "udp" ? maxBytes : messageMaxBytes,
    );
  }

  [Symbol.dispose](): void {
    this.#upstreams[Symbol.dispose]();
  }

  async #resolveWithinQuota(name: string, source: string): Promise<Resolution> {
    using permit = this.#resolving.take(source);
    if (permit === undefined) return { kind: "ignored" };
    try {
      return await this.#resolve(name, source);
    } catch {
      return { kind: "failure" };
    }
  }

  async #answer(query: Query, resolution: Resolution): Promise<Outcome> {
    const { question } = query;
    const { name } = question;
    if (query.edns?.upperCode === badVersion) return { flags: 0 };
    const isTransfer = question.type === recordTypes.axfr || question.type === recordTypes.ixfr;
    if (query.flags & flagBits.opcode || isTransfer) return { flags: responseCodes.notImp };
    switch (resolution.kind) {
      case "addresses":
        return answerAuthoritatively(question, listAnswers(question, resolution));
      case "pointer": {
        const pointer = {
          type: "PTR",
          name,
          ttl: resolution.ttlSeconds,
          data: resolution.name,
        } as const;
        return answerAuthoritatively(question, asksFor(question, recordTypes.ptr) ? [pointer] : []);
      }
      case "alias":
        return await this.#followAlias(query, resolution);
      case "outside":
        return (await this.#forward(query, resolution.servers)) ?? failed;
      case "none":
        return answerAuthoritatively(question, [], responseCodes.nxDomain);
      case "failure":
      case "ignored":
        return failed;
    }
  }

  async #followAlias(query: Query, to: Extract<Resolution, { kind: "alias" }>): Promise<Outcome> {
    const { question } = query;
    const target = renameQuestion(question, to.name);
    const alias = {
      type: "CNAME",
      name: question.name,
      ttl: to.ttlSeconds,
      data: target.name,
    } as const;
    if (asksFor(question, recordTypes.cname)) return answerAuthoritatively(question, [alias]);
    const renamed = { ...query, question: target };
    const reply = to.target
      ? { id: query.id, question: target, ...(await this.#answer(renamed, to.target)) }
      : await this.#forward(renamed, to.servers);
    if (reply === undefined) return failed;
    return answerAuthoritatively(
      question,
      [alias, ...readAnswers(reply)],
      reply.flags & (flagBits.code | flagBits.truncated),
    );
  }

  async #forward(query: Query, servers: readonly string[] | undefined) {
    using permit = this.#forwarding.take(query.source);
    if (permit === undefined) return undefined;
    return await this.#upstreams.query({ ...query, flags: query.flags & forwardedBits }, servers);
  }
}

/**
 * Builds an authoritative answer. It has no SOA record, which prevents negative caching of a name
 * that is about to exist.
 */
function answerAuthoritatively(
  question: DnsQuestion,
  answers: readonly Answer[],
  flags = responseCodes.noError,
): Outcome {
  return { flags: flagBits.authoritative | flags, sections: [writeAnswers(question, answers)] };
}

function listAnswers(
  question: DnsQuestion,
  { addresses, srv = [], ttlSeconds: ttl }: Extract<Resolution, { kind: "addresses" }>,
): readonly Answer[] {
  const { name } = question;
  if (asksFor(question, recordTypes.a))
    return rotate(addresses).map((data) => ({ type: "A", name, ttl, data }));
  if (!asksFor(question, recordTypes.srv)) return [];
  // Load balancers read a weight of 0 as disabled.
  return srv.map((each) => ({ type: "SRV", name, ttl, data: { ...each, weight: 100 } }));
}

function asksFor(question: DnsQuestion, type: number): boolean {
  return question.class === internetClass && [type, recordTypes.any].includes(question.type);
}

/** Rotates randomly. With a counter, a client that alternates two names would see a fixed order. */
function rotate(addresses: readonly string[]): readonly string[] {
  const first = randomInt(Math.max(addresses.length, 1));
  return [...addresses.slice(first), ...addresses.slice(0, first)];
}

/** Returns the same question for another name. Throws if the name is invalid. */
function renameQuestion(question: DnsQuestion, name: string): DnsQuestion {
  const bytes = packet.encode({ questions: [{ name, type: "A" }] });
  question.bytes.subarray(-4).copy(bytes, bytes.length - 4);
  const other = readMessage(bytes)?.question;
  if (other === undefined) throw new Error(`"${name}" is not a valid DNS name`);
  return other;
}

/** Decodes the answers of a message, expanding compressed names. Throws if they are malformed. */
function readAnswers(message: DnsMessage): readonly Answer[] {
  const sections = message.sections?.slice(0, 1);
  return packet.decode(writeMessage({ ...message, sections })).answers ?? [];
}

/** Encodes answers. Each name is a pointer into the question or into the CNAME that led to it. */
function writeAnswers(question: DnsQuestion, answers: readonly Answer[]): readonly Buffer[] {
  const pointers = new Map([[question.name.toLowerCase(), pointerTo(dnsHeaderBytes)]]);
  let at = dnsHeaderBytes + question.bytes.length;
  return answers.map((answer) => {
    const nameless = encodeRecord({ ...answer, name: "." }).subarray(1);
    const pointer = pointers.get(answer.name.toLowerCase());
    const record =
      pointer === undefined ? encodeRecord(answer) : Buffer.concat([pointer, nameless]);
    at += record.length;
    if (answer.type === "CNAME") {
      pointers.set(answer.data.toLowerCase(), pointerTo(at - nameless.length + recordFieldsBytes));
    }
    return record;
  });
}

function encodeRecord(answer: Answer): Buffer {
  return packet.encode({ answers: [answer] }).subarray(dnsHeaderBytes);
}
