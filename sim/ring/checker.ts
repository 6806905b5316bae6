// Connects all invariant checkers to a simulated cluster.

import type { NodeId, TaskId } from "../../src/lib/index.ts";
import {
  type ClusterState,
  clusterVersionOf,
  isFinal,
  type NodeReport,
  phaseOrder,
  type TaskStatus,
} from "../../src/model/state/index.ts";
import { AddressChecker } from "./address-checker.ts";
import { AgreedChecker } from "./agreed-checker.ts";
import type { Daemon } from "./daemon.ts";
import { taskOf } from "./engine.ts";
import { EngineChecker } from "./engine-checker.ts";
import type { Host } from "./host.ts";
import { IntentChecker } from "./intent-checker.ts";
import type { Ring } from "./ring.ts";
import { lookMs, Sightings } from "./sightings.ts";
import { OwnershipChecker } from "./tenants.ts";

/** After this long without a fault, the leader has a node's current report. */
const heardMs = 5_000;

type Heard = { readonly epoch: number; readonly report: NodeReport };

/** Checks a simulated cluster's invariants, on every change and periodically. */
export class Checker {
  readonly agreed: AgreedChecker;
  readonly addresses: AddressChecker;
  readonly sightings: Sightings;
  readonly intents: IntentChecker;
  readonly #ring: Ring;
  readonly #ownership: OwnershipChecker;
  readonly #engines: EngineChecker;
  /** Tasks of removed services, whose reservations cluster version 1 does not count. */
  readonly #uncounted = new Set<TaskId>();

  constructor(ring: Ring) {
    this.#ring = ring;
    this.addresses = new AddressChecker(ring);
    this.#ownership = new OwnershipChecker(ring);
    this.sightings = new Sightings(ring);
    this.intents = new IntentChecker(ring);
    this.agreed = new AgreedChecker(ring, this.sightings);
    this.#engines = new EngineChecker(ring, this.agreed, this.sightings);
    this.#keepLooking();
  }

  get started(): number {
    return this.#engines.started;
  }

  /** Attaches to one daemon process of a node. */
  watch(host: Host, daemon: Daemon): void {
    const { store, observations, gossip } = daemon;
    const take = () => {
      const state = store.state.get();
      if (clusterVersionOf(state) < 2) this.#noteUncounted(state);
      this.addresses.take(state);
      this.intents.take(this.#ring.agreed, state);
      this.agreed.take(state);
      this.#engines.told(host, state);
    };
    take();
    store.state.subscribe(take);
    store.setObservers({
      applied: (entry) => {
        const { before, after, command } = entry;
        this.#ownership.applied(entry);
        this.intents.accepted(after.index, command);
        this.addresses.step(before, after);
      },
      restored: () => undefined,
      snapshotTaken: () => undefined,
    });
    const heard = new Map<NodeId, Heard>();
    observations.subscribe(() => {
      for (const [owner, report] of observations.get().reports) {
        const epoch = gossip.records.get().get(owner)?.epoch ?? 0;
        const before = heard.get(owner);
        if (before?.report === report) continue;
        if (before?.epoch === epoch) this.#checkReport(host.id, before.report, report);
        heard.set(owner, { epoch, report });
      }
    });
  }

  /** Checks the liveness properties that must hold once the cluster has been stable for a while. */
  atEnd(): string | undefined {
    const lost = this.intents.lost();
    return lost ?? (this.agreed.hasJumped ? undefined : this.agreed.jobs.missedDueTime());
  }

  #keepLooking(): void {
    this.#ring.queue.after(lookMs, () => {
      this.sightings.look();
      this.agreed.look();
      this.#engines.look();
      this.intents.look();
      for (const host of this.#ring.hosts) this.#checkRoom(host);
      for (const { id, daemon } of this.#ring.hosts) {
        const [warning] = daemon?.warnings() ?? [];
        if (warning !== undefined) this.#ring.violated(`${id} warns: ${warning.message}`);
      }
      this.#keepLooking();
    });
  }

  #noteUncounted({ tasks, services }: ClusterState): void {
    for (const { id, service } of tasks.values())
      if (!services.has(service)) this.#uncounted.add(id);
  }

  /** Running and stopping containers must not reserve more than the node's capacity. */
  #checkRoom(host: Host): void {
    const { engine } = host;
    const counted = engine.running().filter((each) => !this.#uncounted.has(taskOf(each)));
    const reserved = counted.reduce((sum, { id }) => {
      const template = engine.memory.find(id)?.request.template;
      return sum + (template?.reservations.cpuMillis ?? 0);
    }, 0);
    const { cpuMillis } = engine.memory.info;
    if (reserved <= cpuMillis || this.#ring.quietMs(host) < heardMs) return;
    this.#ring.violated(
      `${host.id} has ${cpuMillis} millicores, but its containers reserve ${reserved}`,
    );
  }

  /** A task's status must not regress within one epoch of its node. */
  #checkReport(by: NodeId, before: NodeReport, report: NodeReport): void {
    const known = new Map(before.tasks.map((status) => [status.taskId, status]));
    for (const status of report.tasks) {
      const old = known.get(status.taskId);
      if (old === undefined || !isBack(old, status)) continue;
      this.#ring.violated(
        `${by} got a report from ${report.nodeId} that ${status.taskId} is ${status.phase} ` +
          `(${status.restarts}) after ${old.phase} (${old.restarts})`,
      );
    }
  }
}

function isBack(old: TaskStatus, status: TaskStatus): boolean {
  if (isFinal(old)) return status.phase !== old.phase;
  if (status.restarts !== old.restarts) return status.restarts < old.restarts;
  return phaseOrder[status.phase] < phaseOrder[old.phase];
}
