// Raft membership configurations: joint consensus transitions, validation, encoding and their
// history in the log.

import type { NodeId } from "../lib/index.ts";
import { nodeId } from "../lib/index.ts";
import { PeerCodec } from "../transport/index.ts";
import type { Configuration, Entry } from "./log-storage.ts";
import { malformedMessageError } from "./raft-error.ts";

/** Maximum number of members in one configuration. */
export const maxMembers = 1_000;
const maxNodeIdLength = 128;

/** The desired membership after a change. */
export type TargetConfiguration = {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
};

export const emptyConfiguration: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
};

export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Whether a node's vote counts in either half. */
export function isVoter(configuration: Configuration, node: NodeId): boolean {
  return configuration.voters.includes(node) || configuration.votersOutgoing.includes(node);
}

/** Returns the voters of both halves, sorted. */
export function allVoters(configuration: Configuration): readonly NodeId[] {
  return sortedUnion(configuration.voters, configuration.votersOutgoing);
}

/** Caches {@link allMembers}, which runs for every message. Configurations are immutable. */
const memberCache = new WeakMap<Configuration, readonly NodeId[]>();

/** Returns all voters and learners, sorted. */
export function allMembers(configuration: Configuration): readonly NodeId[] {
  const known = memberCache.get(configuration);
  if (known !== undefined) return known;
  const { voters, votersOutgoing, learners, learnersNext } = configuration;
  const members = sortedUnion(voters, votersOutgoing, learners, learnersNext);
  memberCache.set(configuration, members);
  return members;
}

/** Builds a non-joint configuration. */
export function simpleConfiguration({ voters, learners }: TargetConfiguration): Configuration {
  return {
    voters: sortedUnion(voters),
    votersOutgoing: [],
    learners: sortedUnion(learners),
    learnersNext: [],
  };
}

/**
 * Returns the next configuration towards `target`: a joint one if voters change (dissertation
 * §4.3), or the target itself if only learners do, since they count in no quorum.
 */
export function nextConfiguration(
  current: Configuration,
  target: TargetConfiguration,
): Configuration {
  const desired = simpleConfiguration(target);
  if (isSameSet(current.voters, desired.voters)) return desired;
  return {
    voters: desired.voters,
    votersOutgoing: current.voters,
    // A node cannot be both voter and learner, so demotion waits for the joint state to end.
    learners: desired.learners.filter((node) => !current.voters.includes(node)),
    learnersNext: desired.learners.filter((node) => current.voters.includes(node)),
  };
}

/** Returns the configuration that follows a joint one: its incoming half. */
export function leaveJoint(joint: Configuration): Configuration {
  return simpleConfiguration({
    voters: joint.voters,
    learners: [...joint.learners, ...joint.learnersNext],
  });
}

/** Returns an error message if the target is invalid. */
export function validateConfiguration({
  voters,
  learners,
}: TargetConfiguration): string | undefined {
  if (voters.length === 0) return "A configuration needs at least one voter.";
  if (voters.length + learners.length > maxMembers) {
    return `A configuration can have at most ${maxMembers} members, but this one has ${voters.length + learners.length}.`;
  }
  const all = [...voters, ...learners];
  const duplicate = all.find((node, position) => all.indexOf(node) !== position);
  return duplicate === undefined
    ? undefined
    : `Node ${duplicate} is listed twice in the configuration.`;
}

export function isSameSet(left: readonly NodeId[], right: readonly NodeId[]): boolean {
  return left.length === right.length && left.every((node) => right.includes(node));
}

function sortedUnion(...sets: readonly (readonly NodeId[])[]): readonly NodeId[] {
  return [...new Set(sets.flat())].sort();
}

/** Sized for four member lists. */
const packr = new PeerCodec({ maxValues: 4 * maxMembers + 8 });

/** Encodes the `data` of a `configuration` entry. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return new Uint8Array(packr.pack(configurationToWire(configuration)));
}

export function configurationToWire(configuration: Configuration): readonly unknown[] {
  const { voters, votersOutgoing, learners, learnersNext } = configuration;
  return [voters, votersOutgoing, learners, learnersNext];
}

/** @throws RaftError `malformed_message` if the bytes are not a valid configuration. */
export function decodeConfiguration(data: Uint8Array): Configuration {
  let parts: unknown;
  try {
    parts = packr.unpack(data);
  } catch (cause) {
    throw malformedMessageError("Cannot decode a configuration entry.", { cause });
  }
  return parseConfiguration(parts);
}

/** Checks the shape that {@link configurationToWire} returns. */
export function parseConfiguration(parts: unknown): Configuration {
  if (!Array.isArray(parts) || parts.length !== 4) {
    throw malformedMessageError("A configuration must have four lists of members.");
  }
  return {
    voters: parseMembers(parts[0]),
    votersOutgoing: parseMembers(parts[1]),
    learners: parseMembers(parts[2]),
    learnersNext: parseMembers(parts[3]),
  };
}

function parseMembers(value: unknown): readonly NodeId[] {
  if (!Array.isArray(value) || value.length > maxMembers) {
    throw malformedMessageError(`Expected a list of at most ${maxMembers} members.`);
  }
  return value.map((name: unknown) => {
    if (typeof name !== "string" || name.length === 0 || name.length > maxNodeIdLength) {
      throw malformedMessageError("A member id is empty, too long or not a string.");
    }
    return nodeId(name);
  });
}

/**
 * The configurations in the log, oldest first. The last one is active even if uncommitted: entries
 * take effect when appended (dissertation §4.1) and are reverted when truncated. The first is the
 * snapshot's configuration, or the empty one at index 0.
 */
export class ConfigurationHistory {
  #versions: { readonly index: number; readonly configuration: Configuration }[];

  constructor(base: { readonly index: number; readonly configuration: Configuration }) {
    this.#versions = [base];
  }

  get current(): Configuration {
    return this.#versions.at(-1)?.configuration ?? emptyConfiguration;
  }

  get currentIndex(): number {
    return this.#versions.at(-1)?.index ?? 0;
  }

  /** Returns the configuration active at an index, which a snapshot at that index records. */
  at(index: number): Configuration {
    const version = this.#versions.findLast((candidate) => candidate.index <= index);
    return version?.configuration ?? emptyConfiguration;
  }

  /** Must be called for every append. The entries replace everything from their first index on. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    while (this.#versions.length > 1 && this.currentIndex >= first.index) this.#versions.pop();
    for (const { kind, index, data } of entries) {
      if (kind !== "configuration") continue;
      this.#versions.push({ index, configuration: decodeConfiguration(data) });
    }
  }

  reset(base: { readonly index: number; readonly configuration: Configuration }): void {
    this.#versions = [base];
  }

  /** Drops configurations that no snapshot or truncation at or after `index` can need. */
  prune(index: number): void {
    while ((this.#versions[1]?.index ?? Number.POSITIVE_INFINITY) <= index) this.#versions.shift();
  }
}
