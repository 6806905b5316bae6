// Checks with the other nodes that this node's disk is not older than what they know of it, as it
// is in a clone, a reverted VM snapshot or a restored data directory.
// See docs/design/membership.md#stale-disks.

import { selectWatchTargets } from "../../../gossip/index.ts";
import {
  type Abortable,
  backoffMs,
  CodedError,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  type Random,
  type ReadableCell,
  raceAbort,
  randomName,
  Wakeup,
} from "../../../lib/index.ts";
import { type ClusterState, nodeName } from "../../../model/state/index.ts";
import { fanOut, type RpcHost } from "../../../transport/rpc.ts";
import { currentGeneration, type Generation, lacksGeneration } from "./generation.ts";
import { GenerationExchange } from "./generation-exchange.ts";
import { type GenerationFile, GenerationStore } from "./generation-store.ts";

/** A copy of a disk is recognized once the original has run for this long after it was taken. */
const generationIntervalMs = 10_000;
/** How long a round waits for a recorder, and so how long a dead one delays a starting node. */
const roundTimeoutMs = 2_000;
const noticeTimeoutMs = 1_000;
const lookupBackoff = { initialMs: 50, maxMs: 2_000 };
const roundBackoff = { initialMs: 500, maxMs: generationIntervalMs };

export type DiskCheckOptions = RpcHost & {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly random: Random;
  readonly logger: Logger;
  readonly file: GenerationFile;
  /** Whether another daemon with this node's identity responds at its committed address. */
  readonly isOriginalRunning: (options: Abortable) => Promise<boolean>;
  /**
   * Called once, when the disk is found to be stale. The daemon must exit after `notified`, which
   * resolves when the peers know why.
   */
  readonly onStale: (evidence: string, notified: Promise<void>) => void;
};

type Failure = { readonly count: number; readonly retryAtMs: number };

/**
 * Every node advances the generation of its disk regularly, and has a few peers record it: its
 * recorders. Before it exchanges Raft messages with a peer, it looks up what that peer has recorded.
 * Only a generation that this disk lacks makes it stand back. Silence never does.
 */
export class DiskCheck implements AsyncDisposable {
  readonly #options: DiskCheckOptions;
  readonly #store: GenerationStore;
  readonly #exchange: GenerationExchange;
  readonly #runId: string;
  /** The peers that had no objection since their connection was opened. */
  readonly #cleared = new Set<NodeId>();
  readonly #lookups = new Map<NodeId, Promise<void>>();
  readonly #failures = new Map<NodeId, Failure>();
  readonly #firstRound = Promise.withResolvers<void>();
  readonly #wakeup = new Wakeup();
  readonly #stop = new AbortController();
  readonly #stale = new AbortController();
  readonly #unsubscribe: () => void;
  #voters: () => readonly NodeId[] = () => [];
  #hasFirstRoundEnded = false;
  /** Whether enough recorders responded in the last round. */
  #isConfirmed = false;
  #originalProbe: Promise<boolean> | undefined;
  #running: Promise<void> | undefined;

  /** Serves the peers at once: one of 0.5 takes a missing handler for an empty record. */
  constructor(options: DiskCheckOptions) {
    this.#options = options;
    this.#store = new GenerationStore(options.file);
    this.#runId = randomName(options.random, 12);
    this.#exchange = new GenerationExchange(options, this.#store);
    this.#unsubscribe = this.#watchConnections();
  }

  /** The peers that stand back, for this node's report. */
  get stalePeers(): ReadableCell<readonly NodeId[]> {
    return this.#exchange.stalePeers;
  }

  /** Aborts when this node stands back. */
  get staleSignal(): AbortSignal {
    return this.#stale.signal;
  }

  /** Call this once the Raft log is replayed, since that names the recorders. */
  start(voters: () => readonly NodeId[]): void {
    this.#voters = voters;
    this.#running = this.#run(AbortSignal.any([this.#stop.signal, this.#stale.signal]));
  }

  /**
   * Resolves once every recorder has had its chance to object.
   * @throws CodedError `stale_disk`
   */
  async whenChecked({ signal }: Abortable): Promise<void> {
    await raceAbort(this.#firstRound.promise, signal);
    this.#stale.signal.throwIfAborted();
  }

  /** Whether this node may exchange Raft messages with a peer now. */
  isCleared(peer: NodeId): boolean {
    return this.#hasFirstRoundEnded && this.#cleared.has(peer) && !this.#stale.signal.aborted;
  }

  /** Resolves once `isCleared` holds. Rejects if the peer does not respond, or the disk is stale. */
  async clear(peer: NodeId): Promise<void> {
    await this.#lookUpOnce(peer);
    await this.whenChecked(this.#stop);
  }

  /**
   * Stands back and returns true if Raft has stopped because the leader remembers more of this log
   * than there is. That also reveals a snapshot which is younger than a generation.
   */
  explainsRaftFailure(error: unknown): boolean {
    if (codeOf(error) !== "entries_lost") return false;
    this.#standBack("its Raft log lacks entries that it has acknowledged");
    return true;
  }

  /**
   * Whether this disk was stale when it rejoined, so that the volumes of its former identity may be
   * older than the cluster's records. A node that was removed while it was down has never asked.
   * @throws CodedError `unreachable` if no node that could know responds.
   */
  async wasFormerDiskStale(node: NodeId, { signal }: Abortable): Promise<boolean> {
    const former = this.#store.findFormer(node);
    if (former === undefined) return false;
    if (former.isStale) return true;
    const { self, state, clock } = this.#options;
    const others = [...state.get().nodes.keys()].filter((id) => id !== self);
    const peers = new Set([...this.#voters(), ...selectWatchTargets(node, others)]);
    peers.delete(self);
    const lookUp = (peer: NodeId, options: Abortable) => this.#exchange.lookUp(peer, node, options);
    const { results } = await fanOut(peers, lookUp, { clock, signal });
    if (peers.size > 0 && results.size === 0) {
      const text = "No other node responds to confirm that this node's volumes are current.";
      throw new CodedError("unreachable", text);
    }
    const isStale = results
      .values()
      .some((known) => known !== null && lacksGeneration(former.history, known));
    if (isStale) this.#store.markFormerStale(node);
    return isStale;
  }

  /** As {@link wasFormerDiskStale}, for all former identities of this disk. */
  async wasEverStale(options: Abortable): Promise<boolean> {
    for (const { nodeId } of this.#store.former)
      if (await this.wasFormerDiskStale(nodeId, options)) return true;
    return false;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#unsubscribe();
    await this.#running;
    await this.#tryWrite(() => this.#store.save());
  }

  /** A snapshot with memory resumes a running daemon, so each new connection is checked again. */
  #watchConnections(): () => void {
    const { connected } = this.#options.network;
    let before = connected.get();
    return connected.subscribe(() => {
      const now = connected.get();
      for (const peer of before.difference(now)) this.#cleared.delete(peer);
      for (const peer of now.difference(before)) {
        this.#failures.delete(peer);
        if (!this.#isConfirmed) this.#wakeup.wake();
      }
      before = now;
    });
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, state } = this.#options;
    let unconfirmedRounds = 0;
    await this.#runRound(signal);
    this.#hasFirstRoundEnded = true;
    this.#firstRound.resolve();
    while (!signal.aborted) {
      this.#wakeup.reset();
      this.#exchange.prune(state.get());
      // A copy that starts unplugged must not count on, or it would overtake the original.
      const mayAdvance = this.#isConfirmed;
      await this.#tryWrite(() =>
        mayAdvance ? this.#store.advance(this.#runId) : this.#store.save(),
      );
      await this.#runRound(signal);
      if (this.#isConfirmed && !mayAdvance) continue;
      unconfirmedRounds = this.#isConfirmed ? 0 : unconfirmedRounds + 1;
      const atMostMs = this.#isConfirmed
        ? generationIntervalMs
        : backoffMs(unconfirmedRounds, roundBackoff);
      await this.#wakeup.wait(clock, { atMostMs, signal });
    }
  }

  /** Has the recorders check and record the current generation. */
  async #runRound(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const recorders = this.#listRecorders();
    const generation = currentGeneration(this.#store.own);
    const report = async (peer: NodeId, options: Abortable) => {
      await raceAbort(this.#lookUpOnce(peer), options.signal);
      if (generation === undefined) return;
      this.#compare(peer, await this.#exchange.record(peer, generation, options));
    };
    const { results } = await fanOut(recorders, report, {
      clock,
      signal,
      timeoutMs: roundTimeoutMs,
    });
    // With this node, half of its recorders are a majority.
    this.#isConfirmed = results.size > 0 && results.size >= recorders.length / 2;
  }

  /**
   * A node is connected to these anyway: the peers that it probes, and for a voter the other
   * voters, whose votes and entries it could otherwise help to undo.
   */
  #listRecorders(): readonly NodeId[] {
    const { self, state } = this.#options;
    const voters = this.#voters();
    const watched = selectWatchTargets(self, state.get().nodes.keys());
    const recorders = new Set(voters.includes(self) ? [...voters, ...watched] : watched);
    recorders.delete(self);
    return [...recorders];
  }

  /** Callers share one lookup, which outlives them. After a failure, they fail for a while. */
  async #lookUpOnce(peer: NodeId): Promise<void> {
    if (this.#cleared.has(peer)) return;
    const retryAtMs = this.#failures.get(peer)?.retryAtMs ?? 0;
    if (this.#options.clock.monotonic() < retryAtMs)
      throw new CodedError("unreachable", `Node ${peer} cannot be reached.`);
    await this.#lookups.getOrInsertComputed(peer, () =>
      this.#checkWith(peer).finally(() => this.#lookups.delete(peer)),
    );
  }

  async #checkWith(peer: NodeId): Promise<void> {
    const { self, clock, isOriginalRunning } = this.#options;
    try {
      this.#compare(peer, await this.#exchange.lookUp(peer, self, this.#stop));
    } catch (error) {
      const count = this.#failures.get(peer)?.count ?? 0;
      const retryAtMs = clock.monotonic() + backoffMs(count, lookupBackoff);
      this.#failures.set(peer, { count: count + 1, retryAtMs });
      throw error;
    }
    // A copy that is only seconds old has the original's generation. The probe waits for the first
    // response of a peer, because a node that is unplugged would learn nothing from it.
    this.#originalProbe ??= isOriginalRunning(this.#stop).catch(() => false);
    if (await this.#originalProbe) this.#standBack("the original is running");
    this.#stale.signal.throwIfAborted();
    this.#failures.delete(peer);
    this.#cleared.add(peer);
  }

  /** @throws CodedError `stale_disk` */
  #compare(peer: NodeId, known: Generation | null): void {
    if (known !== null && lacksGeneration(this.#store.own, known))
      this.#standBack(`${nodeName(this.#options.state.get(), peer)} has seen a later state of it`);
    this.#stale.signal.throwIfAborted();
  }

  /** `evidence` is a clause that says how it is known. */
  #standBack(evidence: string): void {
    if (this.#stale.signal.aborted) return;
    this.#stale.abort(new CodedError("stale_disk", `This node's disk is stale: ${evidence}.`));
    this.#options.onStale(evidence, this.#notifyRecorders());
  }

  async #notifyRecorders(): Promise<void> {
    const notify = (peer: NodeId, options: Abortable) =>
      this.#exchange.announceStandingBack(peer, options);
    await fanOut(this.#listRecorders(), notify, {
      clock: this.#options.clock,
      signal: this.#stop.signal,
      timeoutMs: noticeTimeoutMs,
    });
  }

  /** A disk that takes no writes keeps its generation, which is safe. */
  async #tryWrite(write: () => Promise<void>): Promise<void> {
    try {
      await write();
    } catch (error) {
      this.#options.logger.warn(
        { error: messageOf(error) },
        "cannot save the disk generation; check the disk of the data directory",
      );
    }
  }
}
