/**
 * The leader's view of one member's replication progress.
 *
 * - `probe`: the match index is unknown, so one append is sent at a time.
 * - `replicate`: appends are pipelined, up to the in-flight limits.
 * - `snapshot`: the needed entries are compacted, so appends wait for a snapshot.
 *
 * Invariant: `matchIndex < nextIndex`.
 */
export class Progress {
  matchIndex = 0;
  nextIndex: number;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /** In the `snapshot` state, the index of the pending snapshot. */
  snapshotIndex = 0;
  /** Whether sending is paused until a response arrives. */
  isPaused = false;
  ticksSinceContact = 0;
  ticksInSnapshot = 0;
  /** The last commit index sent to the member. The message may have been lost. */
  sentCommitIndex = 0;
  /** A client on the member waits for commits up to this index. */
  awaitedIndex = 0;
  /** The newest read round that the member confirmed. */
  readContext = 0;
  #inFlight: { readonly lastIndex: number; readonly bytes: number }[] = [];
  #inFlightBytes = 0;

  constructor(nextIndex: number) {
    this.nextIndex = nextIndex;
  }

  becomeProbe(): void {
    const sent = this.state === "snapshot" ? this.snapshotIndex : 0;
    this.nextIndex = Math.max(this.matchIndex, sent) + 1;
    this.#enter("probe");
  }

  becomeReplicate(): void {
    this.nextIndex = this.matchIndex + 1;
    this.#enter("replicate");
  }

  becomeSnapshot(snapshotIndex: number): void {
    this.#enter("snapshot");
    this.snapshotIndex = snapshotIndex;
    this.nextIndex = Math.max(snapshotIndex, this.matchIndex) + 1;
    this.isPaused = true;
  }

  /** Returns to probing after a snapshot failed to arrive. */
  abortSnapshot(): void {
    this.snapshotIndex = 0;
    this.becomeProbe();
  }

  isInFlightFull(limits: { readonly messages: number; readonly bytes: number }): boolean {
    return this.#inFlight.length >= limits.messages || this.#inFlightBytes >= limits.bytes;
  }

  /**
   * Records a sent append. An empty one has a last index below `nextIndex`. Sending pauses after a
   * probe, including an empty append beyond the in-flight limit.
   */
  recordSent(
    append: { readonly lastIndex: number; readonly bytes: number },
    limits: { readonly messages: number; readonly bytes: number },
  ): void {
    if (this.state === "replicate" && append.lastIndex >= this.nextIndex) {
      this.nextIndex = append.lastIndex + 1;
      this.#inFlight.push(append);
      this.#inFlightBytes += append.bytes;
    }
    this.isPaused = this.state !== "replicate" || this.isInFlightFull(limits);
  }

  /** Records an acknowledgement. Returns whether it advanced the match index. */
  acknowledge(matchIndex: number): boolean {
    while ((this.#inFlight[0]?.lastIndex ?? Number.POSITIVE_INFINITY) <= matchIndex) {
      this.#inFlightBytes -= this.#inFlight.shift()?.bytes ?? 0;
    }
    if (matchIndex <= this.matchIndex) return false;
    this.matchIndex = matchIndex;
    this.nextIndex = Math.max(this.nextIndex, matchIndex + 1);
    if (this.state !== "snapshot") this.isPaused = false;
    return true;
  }

  /** Records a rejection. Returns false if it is a stale response to an older append. */
  reject({
    rejectedIndex,
    hintIndex,
  }: {
    readonly rejectedIndex: number;
    readonly hintIndex: number;
  }): boolean {
    if (this.state === "snapshot") return false;
    if (this.state === "replicate") {
      if (rejectedIndex <= this.matchIndex) return false;
      this.becomeProbe();
      return true;
    }
    if (this.nextIndex - 1 !== rejectedIndex) return false;
    this.nextIndex = Math.max(Math.min(rejectedIndex, hintIndex + 1), this.matchIndex + 1);
    this.isPaused = false;
    return true;
  }

  #enter(state: Progress["state"]): void {
    this.state = state;
    this.isPaused = false;
    this.ticksInSnapshot = 0;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }
}
