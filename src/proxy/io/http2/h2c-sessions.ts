import type { ClientHttp2Session, ClientHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { responseFieldsMax } from "../../http/header-fields.ts";
import {
  lingerTimeoutMs,
  slowAnswerMs,
  streamsPerSessionMax,
  streamWindowBytes,
  upstreamIdleTimeoutMs,
} from "../limits.ts";
import { http2, sessionOptions, setUp } from "./sessions.ts";

/** Numbers of streams end at 2^31, and a client has every other one. */
const streamsInLifeMax = 1_000_000_000;

/** A connection to a replica that speaks HTTP/2 without TLS. */
export class H2cSession {
  readonly session: ClientHttp2Session;
  readonly #socket: Socket;
  /** What the replica takes at a time; undefined until it has said anything. */
  #capacity: number | undefined;
  readonly #open = new Set<ClientHttp2Stream>();
  readonly #greeting = Promise.withResolvers<unknown>();
  #begun = 0;
  /** When it was first asked since it had last said anything, and how much that was in all. */
  #asked: { readonly atMs: number; readonly bytesRead: number } | undefined;
  #idleSinceMs: number | undefined;
  #isRetired = false;

  constructor(socket: Socket, onCapacity: (streams: number) => void) {
    this.#socket = socket;
    this.session = http2().connect("http://replica", {
      ...sessionOptions,
      createConnection: () => socket,
      maxHeaderListPairs: responseFieldsMax,
      settings: { enablePush: false, initialWindowSize: streamWindowBytes },
    });
    // Answers that are whole, and wait for a slow client, would be destroyed with the connection.
    const handOver = () => {
      for (const stream of this.#open) while (stream.read() !== null);
    };
    socket.once("end", handOver);
    setUp(this.session, socket);
    for (const event of ["remoteSettings", "close"])
      this.session.once(event, this.#greeting.resolve);
    this.session.on("remoteSettings", ({ maxConcurrentStreams = streamsPerSessionMax }) => {
      this.#capacity = Math.min(maxConcurrentStreams, streamsPerSessionMax);
      onCapacity(this.#capacity);
    });
  }

  /** Whether the replica has shown that it speaks HTTP/2. */
  get isProven(): boolean {
    return this.#capacity !== undefined;
  }

  get isSpent(): boolean {
    const { closed, destroyed } = this.session;
    return closed || destroyed || this.#socket.destroyed || this.#begun >= streamsInLifeMax;
  }

  /** `likely` stands for its capacity until it has told that. */
  hasRoom(likely: number): boolean {
    return !this.isSpent && this.#open.size < (this.#capacity ?? likely);
  }

  /** Resolves when it has told its capacity, has closed, or is slow to do either. */
  async untilProven(): Promise<void> {
    if (this.isProven || this.isSpent) return;
    using _deadline = setTimeout(this.#greeting.resolve, slowAnswerMs);
    await this.#greeting.promise;
  }

  /** Is the replica slow, or its machine gone? A ping would tell, but servers of gRPC resent those. */
  get isDoubtful(): boolean {
    const asked = this.#asked;
    if (asked === undefined || asked.bytesRead !== this.#socket.bytesRead) return false;
    return performance.now() - asked.atMs > slowAnswerMs;
  }

  clearDoubt(): void {
    this.#asked = undefined;
  }

  enter(stream: ClientHttp2Stream): void {
    const { bytesRead } = this.#socket;
    if (bytesRead !== this.#asked?.bytesRead) this.#asked = { atMs: performance.now(), bytesRead };
    this.#open.add(stream);
    this.#begun += 1;
    this.#idleSinceMs = undefined;
  }

  leave(stream: ClientHttp2Stream): void {
    this.#open.delete(stream);
    if (this.#isRetired) this.retire();
  }

  hasIdledOut(nowMs: number): boolean {
    if (this.#open.size > 0) return false;
    this.#idleSinceMs ??= nowMs;
    return nowMs - this.#idleSinceMs > upstreamIdleTimeoutMs;
  }

  /** It ends with its last stream, also where the other side does not do its part. */
  retire(): void {
    this.#isRetired = true;
    if (this.#open.size > 0) return;
    setImmediate(() => this.session.close());
    setTimeout(() => this.#socket.destroy(), lingerTimeoutMs).unref();
  }
}

/** The connections to one endpoint, which its requests share. Another is opened when all are full. */
export class H2cSessions {
  readonly #all = new Set<H2cSession>();
  /** As last told on any. Streams beyond it would be refused, or wait unseen for others to end. */
  #capacity = 1;
  #isRetired = false;

  /** Who gets none connects, and finds another replica if that fails, with nothing sent yet. */
  take(): H2cSession | undefined {
    for (const each of this.#all) if (each.hasRoom(this.#capacity) && !each.isDoubtful) return each;
    return undefined;
  }

  /** Of those that were opened at the same time, only as many are kept as are needed. */
  adopt(socket: Socket): H2cSession {
    for (const each of this.#all) each.clearDoubt();
    const known = this.take();
    if (known !== undefined) {
      socket.destroy();
      return known;
    }
    const opened = new H2cSession(socket, (streams) => {
      this.#capacity = streams;
    });
    // Once the request for which it was opened has entered.
    if (this.#isRetired) setImmediate(() => opened.retire());
    else this.#all.add(opened);
    return opened;
  }

  closeIdleSince(nowMs: number): void {
    for (const each of this.#all) {
      if (!each.isSpent && !each.hasIdledOut(nowMs)) continue;
      this.#all.delete(each);
      each.retire();
    }
  }

  retire(): void {
    this.#isRetired = true;
    for (const each of this.#all) each.retire();
    this.#all.clear();
  }
}
