import type { QueuedChange } from "../../src/features/offline-queue/index.ts";
import type { NodeId } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  formatAuthor,
  serviceKeyOf,
  unknownOutcome,
} from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";
import type { Decision } from "./daemon.ts";
import { versionOf } from "./services.ts";

/**
 * Checks that each requested change is applied exactly once, including changes that a node queued
 * without a quorum. Only deployments are tracked, since their content identifies them.
 */
export class QueuedChangeChecker {
  readonly #cluster: SimCluster;
  /** How many times each version of a service was requested. */
  readonly #requested = new Map<string, number>();
  /** The authors who requested each version. */
  readonly #authors = new Map<string, Set<string>>();
  /** The authors whose tokens the log has revoked so far. */
  readonly #revoked = new Set<string>();
  readonly #queued = new Map<string, NodeId>();
  /** The log indexes at which each version was accepted. */
  readonly #accepted = new Map<string, Set<number>>();
  /** The versions that ever appeared in a committed state. */
  readonly #seen = new Set<string>();
  /** Versions that were removed with their service, leaving no trace in the state. */
  readonly #traceless = new Set<string>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  onRequested(command: Command, author: string): void {
    for (const name of namesOf(command)) {
      this.#requested.set(name, (this.#requested.get(name) ?? 0) + 1);
      const authors = this.#authors.get(name) ?? new Set();
      this.#authors.set(name, authors.add(author));
    }
  }

  onQueued(host: NodeId, command: Command): void {
    for (const name of namesOf(command)) this.#queued.set(name, host);
  }

  onAccepted(index: number, command: Command): void {
    if (command.kind === "revoke_token") this.#revoked.add(formatAuthor(command.tokenId));
    for (const name of namesOf(command)) {
      const authors = this.#authors.get(name);
      const indexes = this.#accepted.get(name) ?? new Set();
      // A node that catches up replays entries that others applied long ago.
      if (!indexes.has(index) && authors?.isSubsetOf(this.#revoked)) {
        this.#fail(`${name} was applied for ${[...authors].join()} after its revocation`);
      }
      this.#accepted.set(name, indexes.add(index));
      const times = this.#requested.get(name) ?? 0;
      if (indexes.size > times) {
        this.#fail(`${name} was applied ${indexes.size} times, but requested ${times} times`);
      }
    }
  }

  onState(before: ClusterState, { services }: ClusterState): void {
    for (const [key, service] of services) {
      if (service !== before.services.get(key)) this.#seen.add(nameOf(service.spec));
    }
    for (const key of before.services.keys()) {
      if (services.has(key)) continue;
      for (const name of this.#seen) if (name.startsWith(`${key} `)) this.#traceless.add(name);
    }
  }

  /**
   * A change shown as rejected must not have been applied, since a user may release it. If it left
   * no trace, the node can only report its outcome as unknown.
   */
  poll(): void {
    for (const { id, change } of this.#listQueued()) {
      if (change.refusal === undefined) continue;
      const done = namesOf(change.command).find(
        (name) =>
          this.#seen.has(name) && !this.#traceless.has(name) && this.#requested.get(name) === 1,
      );
      if (done !== undefined) {
        this.#fail(
          `${id} shows ${done} as rejected, but it was applied: ${change.refusal.message}`,
        );
      }
    }
  }

  /** After faults end, finds a queued change that is neither applied nor still listed. */
  findLost(): string | undefined {
    const listed = new Set(this.#listQueued().flatMap(({ change }) => namesOf(change.command)));
    for (const [name, id] of this.#queued) {
      const isUp = this.#cluster.hosts.some((host) => host.id === id && host.isAwake);
      if (isUp && !this.#seen.has(name) && !listed.has(name)) {
        return `${name} was queued on ${id}, but is neither applied nor listed`;
      }
    }
    return undefined;
  }

  onDecided({ command, refusal }: QueuedChange, decision: Decision): void {
    // A cancelled change may disappear.
    if (decision === "cancel") for (const name of namesOf(command)) this.#queued.delete(name);
    // Releasing a change with an unknown outcome counts as a new request.
    else if (refusal?.message === unknownOutcome)
      this.onRequested(command, formatAuthor(undefined));
    // The user who releases it becomes an author.
    else for (const name of namesOf(command)) this.#authors.get(name)?.add(formatAuthor(undefined));
  }

  #listQueued(): readonly { readonly id: NodeId; readonly change: QueuedChange }[] {
    return this.#cluster.hosts.flatMap(({ id, daemon }) =>
      (daemon?.queuedChanges.get() ?? []).map((change) => ({ id, change })),
    );
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}

function namesOf(command: Command): readonly string[] {
  return command.kind === "put_services" ? command.specs.map(nameOf) : [];
}

function nameOf(spec: ServiceSpec): string {
  return `${serviceKeyOf(spec)} of version ${versionOf(spec.template)}`;
}
