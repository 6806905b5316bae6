// Checks mutual exclusion for fenced services: no slot runs two containers.

import {
  type Container,
  type ContainerRequest,
  containerLabels,
} from "../../src/agent/runtime/index.ts";
import type { ServiceKey, TaskId } from "../../src/lib/index.ts";
import { leaseMs } from "../../src/model/spec/index.ts";
import type { SimCluster } from "./cluster.ts";
import { serviceOf, taskOf } from "./engine.ts";
import type { SimHost } from "./host.ts";
import type { StateChecker } from "./state-checker.ts";

/**
 * The time for a daemon to stop a task without a lease: 9 s waiting for the first renewal, 5 s
 * until the agent retries an unavailable engine, and a 5 s grace period.
 */
const stoppedWithinMs = 20_000;
/** The fraction of a lease by which a fast and a slow clock may differ. */
const clockSkew = 0.02;
/** A paused process completes its in-flight work on resuming, before it can notice the expiry. */
const resumingMs = 1_000;

/** The watchdog retries within a second, and a slow engine takes up to four for a start. */
const sweptWithinMs = 6_000;

type SlotRef = { readonly service: ServiceKey; readonly slot: string };
type Copy = { readonly host: SimHost; readonly id: TaskId; readonly name: string };

/**
 * Checks that no slot of a fenced service has two containers. A node is exempt while its daemon or
 * engine is down or paused, and shortly after, but not for a partition. With the watchdog, only an
 * engine outage exempts it.
 */
export class FenceChecker {
  readonly #cluster: SimCluster;
  readonly #state: StateChecker;
  /** Tasks started without fencing. A later service of the same name may be fenced. */
  readonly #unfenced = new Set<TaskId>();
  /** Tasks under the watchdog, and when it last had no chance to kill them. */
  readonly #excusedAtMs = new Map<TaskId, number>();

  constructor(cluster: SimCluster, state: StateChecker) {
    this.#cluster = cluster;
    this.#state = state;
  }

  poll(): void {
    for (const [service, { spec }] of this.#cluster.committed.services) {
      const lease = leaseMs(spec);
      if (lease === undefined) continue;
      const running = this.#copiesOf(service);
      for (const copy of running) this.#checkWatchdog(copy, lease);
      const slots = Map.groupBy(running, ({ slot }) => slot);
      for (const copies of slots.values()) if (copies.length > 1) this.#checkCopies(copies);
    }
  }

  /** Called when a container is about to start. */
  onRun(host: SimHost, { taskId, name, labels }: ContainerRequest): void {
    const slotRef = slotOf(labels);
    const lease = this.#leaseMs(slotRef);
    // An unreachable node may still know an earlier, unfenced service of the same name.
    const known = host.daemon?.store.state.get().services.get(slotRef.service);
    if (lease === undefined || (known !== undefined && leaseMs(known.spec) === undefined)) {
      this.#unfenced.add(taskId);
      return;
    }
    this.#excusedAtMs.set(taskId, host.process.clock.monotonic());
    const minLeaseMs = lease * (1 - clockSkew);
    const endedMs = this.#state.endedForMs(taskId) ?? 0;
    if (endedMs > lease * (1 + clockSkew) && host.unimpairedMs > resumingMs) {
      this.#fail(`${host.id} starts ${name}, which another node may run by now`);
    }
    if (endedMs > 0) return;
    for (const copy of this.#copiesOf(slotRef.service)) {
      if (copy.slot !== slotRef.slot || copy.id === taskId) continue;
      // No exemption applies: before the lease expires, only a report can prove the stop.
      const stoppedForMs = this.#state.endedForMs(copy.id) ?? 0;
      if (stoppedForMs < minLeaseMs) {
        this.#fail(`${host.id} starts ${name} while ${copy.name} runs on ${copy.host.id}`);
      }
    }
  }

  /** One lease after its stop was committed, a successor may start. */
  #checkWatchdog({ host, id, name }: Copy, lease: number): void {
    const excusedAtMs = this.#excusedAtMs.get(id);
    if (excusedAtMs === undefined) return;
    const nowMs = host.process.clock.monotonic();
    if (!host.engine.memory.isReachable) this.#excusedAtMs.set(id, nowMs);
    else if (nowMs - excusedAtMs > sweptWithinMs && (this.#state.endedForMs(id) ?? 0) > lease) {
      this.#fail(`${name} outlives its lease on ${host.id}`);
    }
  }

  #checkCopies(copies: readonly Copy[]): void {
    const desired = copies.filter(({ id }) => this.#shouldRun(id));
    const slots = copies.map(({ host, name }) => `${name} on ${host.id}`).join(" and ");
    if (desired.length > 1) this.#fail(`a fenced slot has two desired tasks: ${slots}`);
    // `onRun` has checked the start of the newest. If it is stopped too, it may take its time.
    const newest = copies.toSorted(
      (a, b) => this.#createdAtIndex(b.id) - this.#createdAtIndex(a.id),
    )[0];
    const late = copies.find(
      (copy) =>
        copy.id !== newest?.id &&
        !this.#shouldRun(copy.id) &&
        copy.host.unimpairedMs > stoppedWithinMs,
    );
    if (late !== undefined) this.#fail(`${late.host.id} still runs a fenced copy: ${slots}`);
  }

  #shouldRun(id: TaskId): boolean {
    return this.#cluster.committed.tasks.get(id)?.desired === "running";
  }

  /** A task's creation index. A deleted task counts as the oldest. */
  #createdAtIndex(id: TaskId): number {
    return this.#cluster.committed.tasks.get(id)?.createdAtIndex ?? 0;
  }

  #copiesOf(service: ServiceKey): readonly (Copy & { readonly slot: string })[] {
    return this.#cluster.hosts.flatMap((host) =>
      host.engine
        .running()
        .filter((each) => serviceOf(each) === service && !this.#unfenced.has(taskOf(each)))
        .map((each) => ({
          host,
          id: taskOf(each),
          name: host.engine.nameOf(each.id),
          slot: slotOf(each.labels).slot,
        })),
    );
  }

  #leaseMs({ service }: SlotRef): number | undefined {
    const spec = this.#cluster.committed.services.get(service)?.spec;
    return spec === undefined ? undefined : leaseMs(spec);
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}

function slotOf(labels: Container["labels"]): SlotRef {
  return {
    service: serviceOf({ labels }),
    slot: labels[containerLabels.slot] ?? "",
  };
}
