// Runs gossip on one node: connects the failure detector, the member table, signed records and
// anti-entropy.

import { Cell, messageOf, type NodeId, type ReadableCell } from "../lib/index.ts";
import type { NodeWarning } from "../model/reasons/schemas.ts";
import { nodeWarning } from "../model/reasons/warning.ts";
import { AntiEntropy } from "./anti-entropy.ts";
import { Coalescer } from "./coalescer.ts";
import { FailureDetector } from "./failure-detector.ts";
import type { Gossip, GossipOptions } from "./gossip.ts";
import { introduceSelf } from "./introductions.ts";
import {
  type Claim,
  isPlausible,
  isUnseen,
  MemberTable,
  selectWinningClaims,
  toClaim,
} from "./member-table.ts";
import { type KnownMember, MemberView } from "./member-view.ts";
import {
  decodeGossipMessage,
  encodeGossip,
  type GossipMessage,
  type GossipSync,
  maxRecordBytes,
  type Ping,
} from "./message.ts";
import { OwnRecordId } from "./own-record-id.ts";
import { createPatch } from "./patch.ts";
import { Prober } from "./prober.ts";
import { RecordReceiver } from "./record-receiver.ts";
import {
  isNewerRecord,
  type RecordId,
  RecordTable,
  recordSigningBytes,
  type StateRecord,
  selectNewestRecords,
} from "./record-table.ts";
import { StaleConnections } from "./stale-connections.ts";

const memberTopic = "skein/members/1";
const stateTopic = "skein/state/1";

/** A larger record or delta exceeds the message limit, so the record is announced and fetched. */
const maxPublishedRecordBytes = 15 * 1024;
/** Maximum number of new members to sync with at once. Gossip delivers the state of the rest. */
const maxInitialSyncs = 8;
/** Requests are limited to 1 MiB. The rest of a large difference follows in the next sync. */
const maxSyncBytes = 768 * 1024;
/**
 * A node that lacks CPU time works in batches. Each step of its slowdown adds this much to the time
 * over which it collects received changes, its own claims, and changes to its own record.
 */
const batchStepMs = { received: 100, claims: 250, record: 500 };
/** A peer is asked about a member that stays unseen for this many ping intervals. */
const unseenAfterRounds = 2;

const describeDuplicateNode = (node = "this node") =>
  `something was said in ${node}'s name by another process with the same identity`;
/** The warning expires after this time. Two live duplicates overtake each other in every sync. */
const duplicateWarningTtlMs = 300_000;
const duplicateRemedy =
  "If its data directory was copied, stop one of the two daemons: a node that votes twice can cause a split brain.";

/** Starts failure detection and the exchange of records with the other members. */
export async function startGossip(options: GossipOptions): Promise<Gossip> {
  const { incarnation } = options;
  // The incarnation must exceed all earlier ones and be durable before its first use.
  const first = incarnation.load() + 1;
  incarnation.save(first);
  return new RunningGossip(options, first);
}

class RunningGossip implements Gossip {
  readonly #options: GossipOptions;
  readonly #table: MemberTable;
  readonly #recordTable = new RecordTable();
  readonly #members = new Cell<ReadonlyMap<NodeId, KnownMember>>(new Map());
  readonly #records = new Cell<ReadonlyMap<NodeId, StateRecord>>(new Map());
  readonly #ownRecordId: OwnRecordId;
  /** Members that relayed a record with an invalid signature. Each is logged once. */
  readonly #forgers = new Set<NodeId>();
  /** When the last record arrived that only a duplicate of this node can have signed. */
  #duplicateSeenMs = Number.NEGATIVE_INFINITY;
  readonly #stopping = new AbortController();
  readonly #loops: readonly Promise<void>[];
  readonly #detector: FailureDetector;
  readonly #updates: Coalescer;
  readonly #claimBroadcasts: Coalescer;
  readonly #recordBroadcasts: Coalescer;
  /** The newest claim about each member that waits for the next broadcast. */
  readonly #unsentClaims = new Map<NodeId, Claim>();
  #askedAboutUnseenMs = Number.NEGATIVE_INFINITY;
  #isIsolated = false;
  #isStarted = false;
  /** The last record that was broadcast, which is the base of the next delta. */
  #sentRecord: StateRecord | undefined;
  #unsubscribers: readonly (() => void)[] = [];
  readonly #view: MemberView;
  readonly #prober: Prober;
  readonly #staleConnections: StaleConnections;
  readonly #antiEntropy: AntiEntropy;
  readonly #receiver: RecordReceiver;

  constructor(options: GossipOptions, incarnation: number) {
    const { network, clock, timing } = options;
    this.#options = options;
    this.#ownRecordId = new OwnRecordId(network.self, incarnation);
    this.#table = new MemberTable({
      self: network.self,
      incarnation,
      nowMs: clock.monotonic(),
      saveIncarnation: (value) => options.incarnation.save(value),
    });
    this.#view = new MemberView(network.self, clock);
    const { signal } = this.#stopping;
    const slowdown = () => this.#detector.slowdown;
    const coalesce = (action: () => void, stepMs: number, baseMs = 0) =>
      new Coalescer({ action, windowMs: () => baseMs + (slowdown() - 1) * stepMs, clock, signal });
    this.#updates = coalesce(() => this.#updateNow(), batchStepMs.received);
    this.#claimBroadcasts = coalesce(() => this.#sendClaims(), batchStepMs.claims);
    this.#recordBroadcasts = coalesce(
      () => this.#sendOwnRecord(),
      batchStepMs.record,
      timing.coalesceMs,
    );
    this.#prober = new Prober({
      network,
      clock,
      timing,
      incarnation: () => this.#table.incarnation,
      slowdown,
      getClaim: (node) => this.#table.get(node),
      onClaimAboutSelf: (about, from) => {
        if (this.#isAdmitted(from)) this.#applyClaims([about], from);
      },
      onContact: (node, ping) => this.#recordContact(node, ping),
      onBroken: (node) => this.#detector.onStreamBroken(node),
      signal,
    });
    this.#antiEntropy = new AntiEntropy({
      ...options,
      slowdown,
      wasCutOff: (node) => this.#wasCutOff(node),
      offer: (digest, about) => this.#buildSync(digest, about),
      merge: (remote, from) => this.#mergeSync(remote, from),
      signal,
    });
    this.#receiver = new RecordReceiver({
      ...options,
      slowdown,
      held: (owner) => this.#recordTable.records.get(owner),
      // A mismatch proves no forgery: an owner that lost its disk reuses ids for other bodies.
      onRebuilt: (record) => this.#storeIfSigned(record),
      onFetched: (record, from) => this.#mergeRecords([record], from),
      signal,
    });
    this.#detector = this.#createDetector();
    this.#staleConnections = new StaleConnections({
      ...options,
      prober: this.#prober,
      isLost: (node) => this.#isIsolated || this.#table.get(node)?.status === "failed",
      isSlow: (node) => this.#isEitherSlow(node),
      isUrgent: (node) => this.#isIsolated || this.#detector.isWatching(node),
      signal,
    });
    network.subscribe(memberTopic, (from, body) => this.#onMessage(from, body));
    network.subscribe(stateTopic, (from, body) => this.#onMessage(from, body));
    this.#updateAdmitted();
    this.#isStarted = true;
    this.#unsubscribers = [
      options.admitted.subscribe(() => this.#updateAdmitted()),
      network.connected.subscribe(() => this.#antiEntropy.syncNewPeers(network.connected.get())),
    ];
    this.#antiEntropy.syncNewPeers(network.connected.get());
    this.#broadcastClaims([{ nodeId: network.self, status: "alive", incarnation }]);
    const introduction = introduceSelf({
      self: network.self,
      connected: network.connected,
      admitted: options.admitted,
      broadcast: () => this.#broadcastSelf(),
      clock,
      signal,
    });
    this.#loops = [this.#detector.run(signal), this.#antiEntropy.run(), introduction];
  }

  get members(): ReadableCell<ReadonlyMap<NodeId, KnownMember>> {
    return this.#members;
  }

  get records(): ReadableCell<ReadonlyMap<NodeId, StateRecord>> {
    return this.#records;
  }

  publish(body: Uint8Array): void {
    if (body.length > maxRecordBytes) {
      const sizes = { bytes: body.length, maxBytes: maxRecordBytes };
      this.#options.logger.error(
        sizes,
        "record too large, keeping the previous one; this is a bug, report it with the output of `skein debug bundle`",
      );
      return;
    }
    const unsigned = { ...this.#ownRecordId.next(), body };
    const signature = this.#options.signer.sign(recordSigningBytes(unsigned));
    this.#recordTable.put({ ...unsigned, signature });
    this.#update();
    this.#recordBroadcasts.request();
  }

  warnings(): readonly NodeWarning[] {
    return this.#hasDuplicate()
      ? [nodeWarning("node_copied", describeDuplicateNode, { remedy: duplicateRemedy })]
      : [];
  }

  unreached(): readonly NodeId[] {
    return this.#detector.unreached();
  }

  #hasDuplicate(): boolean {
    return this.#options.clock.monotonic() - this.#duplicateSeenMs < duplicateWarningTtlMs;
  }

  async leave(): Promise<void> {
    const claim = this.#table.leave(this.#options.clock.monotonic());
    this.#updateNow();
    const message = encodeGossip({ kind: "claims", claims: [claim] });
    await this.#options.network.publish(memberTopic, message).catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const unsubscribe of this.#unsubscribers) unsubscribe();
    this.#stopping.abort(new Error("gossip stopped"));
    await Promise.all(this.#loops);
  }

  #createDetector(): FailureDetector {
    const { network, clock, timing, random, lastContactMs } = this.#options;
    return new FailureDetector({
      self: network.self,
      timing,
      clock,
      random: random,
      members: () => this.#table.entries(),
      isConnected: (node) => network.connected.get().has(node),
      lastContactMs: lastContactMs ?? (() => undefined),
      hasOpenStream: (node) => this.#prober.hasOpenStream(node),
      ping: (node, probe) => this.#prober.ping(node, probe),
      indirectPing: (helper, target, probe) => this.#prober.indirectPing(helper, target, probe),
      onUnresponsive: (node, verdict) => {
        const claim = this.#table.suspect(node, network.self, clock.monotonic(), verdict);
        if (claim !== undefined) this.#broadcastClaims([claim]);
      },
      onIsolated: (isIsolated) => {
        this.#isIsolated = isIsolated;
        this.#update();
        if (!isIsolated) return;
        // The host's address may have changed, which leaves its connections half-open.
        for (const node of network.connected.get()) this.#staleConnections.dropIfUnresponsive(node);
      },
      // TCP retransmission backs off to two minutes, so a repaired link would stay unused that
      // long.
      onStalled: (node) => network.drop(node),
      onReleased: (node) => this.#prober.release(node),
      onTick: (options) => {
        this.#expire(options);
        this.#askAboutUnseen();
      },
    });
  }

  #onMessage(from: NodeId, body: Uint8Array): void {
    const message = decodeGossipMessage(body);
    if (message === undefined || !this.#isAdmitted(from)) return;
    switch (message.kind) {
      case "claims":
        this.#applyClaims(message.claims, from);
        break;
      case "record":
        // Only the owner may publish its record.
        if (message.record.owner === from) this.#mergeRecords([message.record], from);
        break;
      case "delta":
        if (from !== this.#table.self) this.#receiver.addToBatch(from, message);
        this.#update();
        break;
      case "announce":
        this.#fetch(from, message.id);
        break;
    }
  }

  #fetch(from: NodeId, id: RecordId): void {
    if (id.owner !== from || !isNewerRecord(id, this.#recordTable.records.get(from))) return;
    this.#receiver.onAnnounce(id);
  }

  #recordContact(node: NodeId, { incarnation, slowdown }: Ping): void {
    if (!this.#isAdmitted(node)) return;
    this.#detector.recordContact(node);
    this.#detector.recordSlowdown(node, slowdown);
    const claim = this.#table.recordContact(node, incarnation, this.#options.clock.monotonic());
    if (claim !== undefined) this.#update();
  }

  #applyClaims(claims: readonly Claim[], from: NodeId): void {
    const { clock, logger, network } = this.#options;
    const credible = claims.filter(({ nodeId, incarnation }) =>
      this.#isCredible({ about: nodeId, from, incarnation }),
    );
    for (const claim of selectWinningClaims(credible)) {
      if (claim.status === "suspect" && claim.nodeId !== network.self) {
        const { incarnation, slowdown } = claim;
        this.#table.suspect(claim.nodeId, from, clock.monotonic(), { incarnation, slowdown });
        continue;
      }
      if (claim.nodeId === from && claim.slowdown !== undefined)
        this.#detector.recordSlowdown(from, claim.slowdown);
      const refutation = this.#table.applyClaim(claim, clock.monotonic());
      // Other members received the claim from the topic too, so only a refutation is broadcast.
      if (claim.nodeId === network.self && refutation !== undefined) {
        logger.info({ by: from, incarnation: refutation.incarnation }, "refuting a suspicion");
        // Never held back for a batch, since the suspicion's timeout runs on every node.
        const { slowdown } = this.#detector;
        this.#unsentClaims.set(network.self, { ...refutation, ...(slowdown > 1 && { slowdown }) });
        this.#sendClaims();
      }
    }
    this.#update();
  }

  #isCredible(assertion: {
    readonly about: NodeId;
    readonly from: NodeId;
    readonly incarnation: number;
  }): boolean {
    if (!this.#isAdmitted(assertion.about)) return false;
    return isPlausible(assertion, this.#table.get(assertion.about)?.incarnation ?? 0);
  }

  #expire({ isGoneOnly }: { readonly isGoneOnly: boolean }): void {
    const { clock, timing, network } = this.#options;
    const { slowdown } = this.#detector;
    const suspicions = this.#table.byNode;
    const bounds = {
      minMs: timing.suspicionMinMs,
      maxMs: timing.suspicionMaxMs,
      goneMs: timing.suspicionGoneMs,
      isGoneOnly,
      slowdown,
    };
    const failures = this.#table.expire(clock.monotonic(), bounds);
    // Every node times a suspicion out by itself, and the first broadcast stops the others. That
    // fails if messages are slow, so then only the accusers broadcast. Of an unseen member, this
    // node knows nothing that it could tell the others.
    const shouldBroadcast = ({ nodeId }: Claim) => {
      const suspicion = suspicions.get(nodeId);
      if (suspicion === undefined || isUnseen(suspicion)) return false;
      return !this.#isEitherSlow(nodeId) || suspicion.suspectedBy.has(network.self);
    };
    if (failures.length > 0) this.#broadcastClaims(failures.filter(shouldBroadcast));
  }

  #broadcastClaims(claims: readonly Claim[]): void {
    this.#update();
    for (const claim of claims) this.#unsentClaims.set(claim.nodeId, claim);
    this.#claimBroadcasts.request();
  }

  /** Sends the waiting claims in one message, except those that were refuted meanwhile. */
  #sendClaims(): void {
    const claims = [...this.#unsentClaims.values()].filter(
      ({ nodeId, incarnation }) => this.#table.get(nodeId)?.incarnation === incarnation,
    );
    this.#unsentClaims.clear();
    if (claims.length > 0) this.#send(memberTopic, { kind: "claims", claims });
  }

  #sendOwnRecord(): void {
    const record = this.#recordTable.records.get(this.#options.network.self);
    if (record === undefined) return;
    const base = this.#sentRecord;
    this.#sentRecord = record;
    this.#send(stateTopic, toRecordMessage(record, base));
  }

  #send(topic: string, message: GossipMessage): void {
    const { network, logger } = this.#options;
    // Anti-entropy repairs lost messages.
    network.publish(topic, encodeGossip(message)).catch((error: unknown) => {
      logger.debug({ topic, error: messageOf(error) }, "gossip publish failed");
    });
  }

  #updateAdmitted(): void {
    const { admitted, clock, network } = this.#options;
    const members = admitted.get();
    this.#table.keepOnly(members);
    this.#table.clearOrphanedSuspicions(clock.monotonic());
    this.#recordTable.keepOnly(new Set([...members, network.self]));
    const newMembers = [...members].filter((node) => this.#table.get(node) === undefined);
    for (const node of newMembers) {
      // A new member starts as suspect, so it gets no tasks or traffic before its first contact.
      this.#table.suspect(node, network.self, clock.monotonic());
    }
    this.#updateNow();
    if (!this.#isStarted) return;
    // Messages that a new member sent before this node admitted it were dropped. A member that is
    // not connected is not dialled: all nodes would do so, and each would keep that connection.
    const connected = newMembers.filter((node) => network.connected.get().has(node));
    for (const node of connected.slice(0, maxInitialSyncs)) this.#antiEntropy.syncPair(node);
    // Several at once mean that this node is catching up, and has missed their introductions.
    if (newMembers.length > 1) this.#antiEntropy.askAbout(newMembers);
  }

  #broadcastSelf(): void {
    const own = this.#table.get(this.#table.self);
    if (own !== undefined) this.#send(memberTopic, { kind: "claims", claims: [toClaim(own)] });
    this.#sentRecord = undefined;
    this.#sendOwnRecord();
  }

  /** Repairs a missed announcement of a new member, before the member is marked failed. */
  #askAboutUnseen(): void {
    const { clock, timing } = this.#options;
    const intervalMs = unseenAfterRounds * timing.pingIntervalMs * this.#detector.slowdown;
    const dueSinceMs = clock.monotonic() - intervalMs;
    if (this.#askedAboutUnseenMs > dueSinceMs) return;
    const overdue = this.#table
      .entries()
      .filter((entry) => isUnseen(entry) && entry.sinceMs <= dueSinceMs);
    if (overdue.length === 0) return;
    this.#askedAboutUnseenMs = clock.monotonic();
    this.#antiEntropy.askAbout(overdue.map(({ nodeId }) => nodeId));
  }

  #wasCutOff(node: NodeId): boolean {
    if (this.#isEitherSlow(node)) return false;
    if (this.#isIsolated) return true;
    const entry = this.#table.get(node);
    return entry !== undefined && entry.status !== "alive" && !isUnseen(entry);
  }

  #isEitherSlow(member: NodeId): boolean {
    return this.#detector.slowdown > 1 || this.#table.get(member)?.slowdown !== undefined;
  }

  #buildSync(digest: readonly RecordId[], about: GossipSync["about"]): GossipSync {
    const scope = about && new Set(about);
    const isInScope = (node: NodeId) => scope === undefined || scope.has(node);
    const records: StateRecord[] = [];
    let bytes = 0;
    for (const record of this.#recordTable.newerThan(digest)) {
      if (!isInScope(record.owner)) continue;
      bytes += record.body.length;
      if (bytes > maxSyncBytes) break;
      records.push(record);
    }
    const known = this.#table.entries().filter((entry) => !isUnseen(entry));
    return {
      claims: known.filter(({ nodeId }) => isInScope(nodeId)).map(toClaim),
      digest: this.#recordTable.digest().filter(({ owner }) => isInScope(owner)),
      records,
    };
  }

  #isAdmitted(node: NodeId): boolean {
    return this.#options.admitted.get().has(node);
  }

  #mergeSync({ claims, digest, records }: GossipSync, from: NodeId): void {
    // Ignore members that were removed or are not yet known here.
    if (!this.#isAdmitted(from)) return;
    // Only first-hand suspicions count as confirmations, so drop relayed ones.
    this.#applyClaims(
      claims.filter(({ status, nodeId }) => status !== "suspect" || nodeId === this.#table.self),
      from,
    );
    this.#detectDuplicate(records);
    this.#supersedeOwnRecords([...digest, ...records]);
    this.#mergeRecords(records, from);
  }

  /**
   * Only this node's key signs its records, so a newer one than its own proves a duplicate node.
   */
  #detectDuplicate(records: readonly StateRecord[]): void {
    const { network, signer, clock, logger } = this.#options;
    const { self } = network;
    const own = this.#recordTable.records.get(self);
    if (own === undefined) return;
    const [record] = selectNewestRecords(records.filter(({ owner }) => owner === self));
    if (record === undefined || !isNewerRecord(record, own)) return;
    if (!signer.verify(self, recordSigningBytes(record), record.signature)) return;
    if (!this.#hasDuplicate()) logger.error({ remedy: duplicateRemedy }, describeDuplicateNode());
    this.#duplicateSeenMs = clock.monotonic();
  }

  /**
   * Republishes above any newer id that peers hold for this node, or they would ignore its records.
   */
  #supersedeOwnRecords(held: readonly RecordId[]): void {
    const { self } = this.#options.network;
    let isOvertaken = false;
    for (const id of held) {
      if (id.owner !== self) continue;
      const assertion = { about: self, from: undefined, incarnation: id.epoch };
      if (!isPlausible(assertion, this.#table.incarnation)) continue;
      isOvertaken = this.#ownRecordId.advanceTo(id) || isOvertaken;
    }
    const own = this.#recordTable.records.get(self);
    if (!isOvertaken || own === undefined) return;
    this.#sentRecord = undefined;
    this.publish(own.body);
  }

  #mergeRecords(records: readonly StateRecord[], from: NodeId): void {
    const { network, logger } = this.#options;
    // Verify one record per owner, which bounds the cost of a long list of forgeries.
    for (const record of selectNewestRecords(records)) {
      const { owner, epoch } = record;
      // The local record is authoritative, even over one from an earlier run.
      if (owner === network.self) continue;
      if (!this.#isCredible({ about: owner, from, incarnation: epoch })) continue;
      if (!isNewerRecord(record, this.#recordTable.records.get(owner))) continue;
      if (this.#storeIfSigned(record)) {
        this.#receiver.applyWaiting(owner);
      } else if (!this.#forgers.has(from)) {
        this.#forgers.add(from);
        logger.warn(
          { from, owner },
          "record rejected: invalid owner signature; check the sender's daemon log",
        );
      }
    }
    this.#update();
  }

  /** Returns whether the owner's signature is valid. */
  #storeIfSigned(record: StateRecord): boolean {
    const { signer } = this.#options;
    if (!signer.verify(record.owner, recordSigningBytes(record), record.signature)) return false;
    this.#recordTable.put(record);
    return true;
  }

  /** On a slow node, readers of the cells decode reports and plan once per batch of messages. */
  #update(): void {
    this.#updates.request();
  }

  /** Publishes changes to the cells. Most messages change nothing, so that path must be cheap. */
  #updateNow(): void {
    this.#receiver.applyBatch();
    const before = this.#view.members;
    for (const change of this.#view.update(this.#table.byNode, this.#isIsolated)) {
      // Every member starts as suspect and turns alive at the first news of it, which is no change.
      const wasSeen = (before.get(change.member)?.incarnation ?? 0) > 0;
      if (wasSeen || change.status === "failed" || change.status === "left")
        this.#options.logger.info(change, "member changed");
      if (change.status === "failed") this.#staleConnections.dropIfUnresponsive(change.member);
    }
    this.#members.set(this.#view.members);
    this.#records.set(this.#recordTable.records);
  }
}

/** Prefers a delta, unless nothing of the base remains. */
function toRecordMessage(record: StateRecord, base: StateRecord | undefined): GossipMessage {
  const { owner, epoch, version, body, signature } = record;
  if (base?.epoch === epoch) {
    const patch = createPatch(base.body, body);
    const delta = { kind: "delta", epoch, base: base.version, version, patch, signature } as const;
    const usesBase = patch.some(Array.isArray);
    if (usesBase && encodeGossip(delta).length <= maxPublishedRecordBytes) return delta;
  }
  if (body.length <= maxPublishedRecordBytes) return { kind: "record", record };
  return { kind: "announce", id: { owner, epoch, version } };
}
