/**
 * Masterless membership, failure detection and replication of per-node records. Records are opaque:
 * this component knows nothing about containers.
 */
export type { Gossip, GossipOptions } from "./gossip.ts";
export { startGossip } from "./gossip-runner.ts";
export type { Claim, MemberStatus } from "./member-table.ts";
export type { KnownMember } from "./member-view.ts";
export { maxRecordBytes } from "./message.ts";
export { type GossipTiming, gossipTimings } from "./presets.ts";
export type { StateRecord } from "./record-table.ts";
export { selectWatchTargets } from "./watch-ring.ts";
