// Streams committed entries to the log followers that use this node as their replication source.

import { type Logger, type NodeId, type Random, randomBelow } from "../../lib/index.ts";
import type { PeerStream } from "../../transport/index.ts";
import type { EntryId, SnapshotMeta } from "../log-storage.ts";
import type { Raft } from "../raft.ts";
import { RaftError } from "../raft-error.ts";
import type { RaftTiming } from "../timing.ts";
import { decodeFollow, encodeFeed, type FeedFrame, maxRedirects } from "./feed-codec.ts";

/** Maximum number of followers that a node serves. */
export type FeedLimits = {
  /** For a voter or learner. */
  readonly member: number;
  /** For a log follower that relays the entries it receives. */
  readonly relay: number;
};

export const defaultFeedLimits: FeedLimits = { member: 200, relay: 16 };
/** Size of the entries in one frame. A single larger entry is still sent. */
const frameEntryBytes = 2 ** 20;
/** Election timeouts after which a stalled subscriber is disconnected. */
const stallElectionTimeouts = 5;

export type FeedServerOptions = {
  readonly self: NodeId;
  readonly raft: Pick<
    Raft,
    "term" | "leaderHint" | "commitIndex" | "isMember" | "role" | "readCommitted"
  >;
  /** This node's own source, which it must not serve because that would form a cycle. */
  readonly source: () => NodeId | undefined;
  readonly snapshot: () => Promise<
    { readonly meta: SnapshotMeta; readonly data: Uint8Array } | undefined
  >;
  readonly timing: RaftTiming;
  readonly limits: FeedLimits;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

/** One subscriber. However slow it is, it costs only its position and one frame in flight. */
class Subscriber {
  readonly node: NodeId;
  readonly stream: PeerStream;
  /** Whether it was accepted and so counts towards the limit. */
  isAccepted = false;
  /** When the current wait for the subscriber began, if there is one. */
  awaitedSinceTick: number | undefined;
  sentAtTick = Number.NEGATIVE_INFINITY;
  /** Term and leader in the last frame. A change is sent immediately. */
  sentLeadership = "";
  isEnded = false;
  #change = Promise.withResolvers<void>();

  constructor(node: NodeId, stream: PeerStream, tick: number) {
    this.node = node;
    this.stream = stream;
    this.awaitedSinceTick = tick;
  }

  wake(): void {
    this.#change.resolve();
  }

  async waitForWake(): Promise<void> {
    await this.#change.promise;
    this.#change = Promise.withResolvers<void>();
  }

  end(reason: Error): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.stream.abort(reason);
    this.wake();
  }
}

type NextFrame = {
  readonly frame: Uint8Array;
  readonly position: EntryId;
  readonly isLast: boolean;
};

/**
 * Serves committed entries in order from the index that a follower subscribes at. Any node with the
 * log can be a source, so a mass restart does not overload the leader.
 */
export class FeedServer {
  readonly #options: FeedServerOptions;
  readonly #subscribers = new Map<NodeId, Subscriber>();
  readonly #heartbeatTicks: number;
  #tick = 0;
  /** Subscribers are usually at the same position, so they share one encoded frame. */
  #cached: { readonly key: string; readonly next: NextFrame } | undefined;

  constructor(options: FeedServerOptions) {
    this.#options = options;
    const { heartbeatTicks, electionTicks } = options.timing;
    this.#heartbeatTicks = Math.max(heartbeatTicks, Math.floor(electionTicks / 4));
    options.signal.addEventListener("abort", () => {
      for (const subscriber of this.#subscribers.values()) subscriber.end(stoppedError());
    });
  }

  /** The followers currently being served. */
  get subscribers(): readonly NodeId[] {
    return [...this.#subscribers.values()]
      .filter(({ isAccepted }) => isAccepted)
      .map(({ node }) => node);
  }

  /** Must be called after a commit or a leader change. */
  wake(): void {
    for (const subscriber of this.#subscribers.values()) subscriber.wake();
  }

  /** Ticks until the next heartbeat is due. At least 1. */
  get ticksUntilDue(): number {
    const sentAt = [...this.#subscribers.values()].map(({ sentAtTick }) => sentAtTick);
    return Math.max(1, Math.min(...sentAt) + this.#heartbeatTicks - this.#tick);
  }

  tick(): void {
    this.#tick += 1;
    const timeoutTicks = stallElectionTimeouts * this.#options.timing.electionTicks;
    for (const subscriber of this.#subscribers.values()) {
      const { awaitedSinceTick } = subscriber;
      if (awaitedSinceTick !== undefined && this.#tick - awaitedSinceTick > timeoutTicks) {
        subscriber.end(
          new RaftError(
            "stopped",
            `Node ${subscriber.node} stopped reading the log feed. It subscribes again automatically.`,
          ),
        );
      } else if (this.#tick - subscriber.sentAtTick >= this.#heartbeatTicks) subscriber.wake();
    }
  }

  /** Serves one stream until either side ends it. Rejects for a malformed subscription. */
  async serve(from: NodeId, stream: PeerStream): Promise<void> {
    if (this.#options.signal.aborted) throw stoppedError();
    this.#subscribers
      .get(from)
      ?.end(
        new RaftError("stopped", `Node ${from} opened a new subscription. No action is needed.`),
      );
    const subscriber = new Subscriber(from, stream, this.#tick);
    this.#subscribers.set(from, subscriber);
    const frames = stream.frames()[Symbol.asyncIterator]();
    try {
      const first = await frames.next();
      if (first.done === true) return;
      const position = decodeFollow(first.value);
      subscriber.awaitedSinceTick = undefined;
      const ending = drainFrames(frames).then(() =>
        subscriber.end(
          new RaftError("stopped", `Node ${from} ended its subscription. No action is needed.`),
        ),
      );
      await this.#feed(subscriber, position);
      subscriber.awaitedSinceTick = this.#tick;
      await stream.close();
      await ending;
    } finally {
      subscriber.end(stoppedError());
      if (this.#subscribers.get(from) === subscriber) this.#subscribers.delete(from);
    }
  }

  async #feed(subscriber: Subscriber, subscribedAt: EntryId): Promise<void> {
    const { signal, logger } = this.#options;
    const refusal = this.#checkSubscription(subscriber, subscribedAt);
    if (refusal === undefined) {
      subscriber.isAccepted = true;
      logger.debug(
        { node: subscriber.node, index: subscribedAt.index },
        "replicating to a log follower",
      );
    }
    let position = subscribedAt;
    while (!subscriber.isEnded) {
      const next =
        refusal === undefined
          ? await this.#nextFrame(subscriber, position)
          : { frame: encodeFeed(refusal), position, isLast: true };
      if (next === undefined) {
        await subscriber.waitForWake();
        continue;
      }
      subscriber.awaitedSinceTick = this.#tick;
      await subscriber.stream.send(next.frame, { signal });
      subscriber.awaitedSinceTick = undefined;
      ({ position } = next);
      if (next.isLast) break;
    }
    subscriber.isAccepted = false;
  }

  #checkSubscription({ node }: Subscriber, { index }: EntryId): FeedFrame | undefined {
    const { raft, limits, source } = this.#options;
    const isRelay = !raft.isMember && raft.role !== "leader";
    const isCutOff = isRelay && raft.leaderHint === undefined;
    if (index > raft.commitIndex || isCutOff || source() === node) return { kind: "behind" };
    const { subscribers } = this;
    if (subscribers.length < (isRelay ? limits.relay : limits.member)) return undefined;
    return { kind: "redirect", nodes: this.#sample(subscribers) };
  }

  /** Returns the next frame, or undefined if none is due. */
  async #nextFrame(subscriber: Subscriber, position: EntryId): Promise<NextFrame | undefined> {
    const { raft, timing } = this.#options;
    const read = raft.readCommitted({ after: position, maxBytes: frameEntryBytes });
    if (read.kind === "compacted") return await this.#offerSnapshot(position);
    if (read.kind !== "entries") return finalFrame({ kind: read.kind }, position);
    const { entries } = read;
    const hint = raft.leaderHint;
    const leadership = `${raft.term} ${hint?.node ?? ""}`;
    const isDue =
      entries.length > 0 ||
      leadership !== subscriber.sentLeadership ||
      this.#tick - subscriber.sentAtTick >= this.#heartbeatTicks;
    if (!isDue) return undefined;
    subscriber.sentAtTick = this.#tick;
    subscriber.sentLeadership = leadership;
    const ageTicks = hint?.ageTicks ?? 0;
    const key = `${position.index} ${position.term} ${raft.commitIndex} ${leadership} ${ageTicks}`;
    if (this.#cached?.key === key) return this.#cached.next;
    const frame = encodeFeed({
      kind: "entries",
      term: raft.term,
      leader: hint === undefined ? undefined : { node: hint.node, ageMs: ageTicks * timing.tickMs },
      heartbeatMs: this.#heartbeatTicks * timing.tickMs,
      previous: position,
      entries,
      commitIndex: raft.commitIndex,
    });
    const { index, term } = entries.at(-1) ?? position;
    const next = { frame, position: { index, term }, isLast: false };
    this.#cached = { key, next };
    return next;
  }

  async #offerSnapshot(position: EntryId): Promise<NextFrame> {
    const { raft, snapshot } = this.#options;
    const newest = await snapshot();
    if (newest === undefined || newest.meta.index <= position.index) {
      return finalFrame({ kind: "behind" }, position);
    }
    const { meta, data } = newest;
    const { term } = raft;
    return finalFrame({ kind: "snapshot", term, meta, bytes: data.byteLength }, position);
  }

  #sample(nodes: readonly NodeId[]): readonly NodeId[] {
    const remaining = [...nodes];
    const sample: NodeId[] = [];
    while (remaining.length > 0 && sample.length < maxRedirects) {
      sample.push(...remaining.splice(randomBelow(this.#options.random, remaining.length), 1));
    }
    return sample;
  }
}

function finalFrame(frame: FeedFrame, position: EntryId): NextFrame {
  return { frame: encodeFeed(frame), position, isLast: true };
}

function stoppedError(): RaftError {
  return new RaftError(
    "stopped",
    "The Raft log on this node is closed. Followers switch to another source automatically.",
  );
}

/** Waits for the stream to end, discarding any frames after the subscription. */
async function drainFrames(frames: AsyncIterator<Uint8Array>): Promise<void> {
  try {
    while ((await frames.next()).done !== true);
  } catch {
    // A broken stream counts as ended.
  }
}
