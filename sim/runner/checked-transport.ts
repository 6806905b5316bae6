// Wraps the Raft transport to check that votes and acknowledgements are durable before they are
// sent.

import type { NodeId } from "../../src/lib/index.ts";
import type { PeerMessage, RaftTransport } from "../../src/raft/index.ts";
import {
  decodeRaftFrame,
  encodeRaftFrame,
  encodeRaftMessage,
} from "../../src/raft/message-codec.ts";
import { describeMessage } from "../raft/trace.ts";
import type { DurableLog } from "./checker.ts";
import type { RunnerContext } from "./context.ts";

/** The terms of the entries that each term's leader sent, by leader term and index. */
export class SentEntries {
  readonly #terms = new Map<number, Map<number, number>>();

  record(message: Extract<PeerMessage, { readonly kind: "append_request" }>): void {
    let sent = this.#terms.get(message.term);
    if (sent === undefined) {
      sent = new Map();
      this.#terms.set(message.term, sent);
    }
    for (const { index, term } of [message.previous, ...message.entries]) sent.set(index, term);
  }

  termOf(leaderTerm: number, index: number): number | undefined {
    return this.#terms.get(leaderTerm)?.get(index);
  }
}

/** Checks each outgoing message against the disk, so that no crash could invalidate it. */
export function withTransportChecks(options: {
  readonly context: RunnerContext;
  readonly self: NodeId;
  readonly durable: DurableLog;
  readonly sent: SentEntries;
  readonly transport: RaftTransport;
}): RaftTransport {
  const { transport, context, self } = options;
  const checks = new MessageChecker(options);
  return {
    ...transport,
    send: (to, messages) => {
      for (const message of messages) {
        context.trace(() => `${self} -> ${to} ${describe(message)}`);
        checks.check(to, message);
      }
      transport.send(to, context.swarm.hasCodec ? roundTrip(messages) : messages);
    },
  };
}

class MessageChecker {
  readonly #context: RunnerContext;
  readonly #self: NodeId;
  readonly #durable: DurableLog;
  readonly #sent: SentEntries;

  constructor(options: {
    readonly context: RunnerContext;
    readonly self: NodeId;
    readonly durable: DurableLog;
    readonly sent: SentEntries;
  }) {
    this.#context = options.context;
    this.#self = options.self;
    this.#durable = options.durable;
    this.#sent = options.sent;
  }

  check(to: NodeId, message: PeerMessage): void {
    const { checker } = this.#context;
    switch (message.kind) {
      case "append_request":
        checker.checkLeader(this.#self, message.term);
        this.#sent.record(message);
        break;
      case "heartbeat":
      case "snapshot_offer":
      case "timeout_now":
        checker.checkLeader(this.#self, message.term);
        break;
      case "append_accepted":
        this.#checkAcknowledgement(message.term, message.matchIndex);
        break;
      case "append_rejected":
        this.#checkTerm(message.kind, message.term);
        break;
      case "vote_request":
        this.#checkVote(message.term, this.#self);
        break;
      case "vote_response":
        if (message.isGranted) this.#checkVote(message.term, to);
        break;
      default:
        break;
    }
  }

  #checkAcknowledgement(term: number, matchIndex: number): void {
    this.#checkTerm("append_accepted", term);
    const log = this.#durable;
    if (log.lastIndex() < matchIndex) {
      this.#reportEarlySend(`entry ${matchIndex}, but its disk ends at ${log.lastIndex()}`);
    }
    // Under a later term the log may have changed since.
    if (log.hardState().term !== term) return;
    const own = log.term(matchIndex);
    const sent = this.#sent.termOf(term, matchIndex);
    if (own !== undefined && sent !== undefined && own !== sent) {
      this.#reportEarlySend(`entry ${matchIndex} of term ${sent}, but its disk has term ${own}`);
    }
  }

  #checkTerm(what: string, term: number): void {
    const written = this.#durable.hardState().term;
    if (written < term)
      this.#reportEarlySend(`${what} of term ${term}, but its disk has term ${written}`);
  }

  #checkVote(term: number, candidate: NodeId): void {
    const { term: written, vote } = this.#durable.hardState();
    if (written < term || (written === term && vote !== candidate)) {
      const onDisk = `${vote ?? "none"} in term ${written}`;
      this.#reportEarlySend(
        `its vote for ${candidate} in term ${term}, but its disk has ${onDisk}`,
      );
    }
    this.#context.checker.checkVote(this.#self, term, candidate);
  }

  #reportEarlySend(text: string): void {
    this.#context.reportViolation(`${this.#self} sent before persisting: ${text}`);
  }
}

function roundTrip(messages: readonly PeerMessage[]): readonly PeerMessage[] {
  return decodeRaftFrame(encodeRaftFrame(messages.map(encodeRaftMessage)));
}

function describe(message: PeerMessage): string {
  switch (message.kind) {
    case "snapshot_offer":
      return `${message.kind} term ${message.term} of ${message.meta.index}.${message.meta.term}`;
    case "propose":
      return `${message.kind} ${message.proposals.length}`;
    case "read_request":
    case "read_answer":
      return `${message.kind} ${message.round}`;
    default:
      return describeMessage(message);
  }
}
