// Checks mutual exclusion for fenced services: no slot runs two containers.

import {
  type Container,
  type ContainerRequest,
  containerLabels,
} from "../../src/agent/runtime/index.ts";
import type { ServiceKey, TaskId } from "../../src/lib/index.ts";
import { leaseMs } from "../../src/model/spec/index.ts";
import { clusterVersionOf, storageMinVersion } from "../../src/model/state/fsm/rules.ts";
import type { AgreedChecker } from "./agreed-checker.ts";
import { serviceOf, taskOf } from "./engine.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";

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

type Place = { readonly service: ServiceKey; readonly slot: string };
type Copy = { readonly host: Host; readonly id: TaskId; readonly name: string };

/**
 * Checks that no slot of a fenced service has two containers. A node is exempt while its daemon or
 * engine is down or paused, and shortly after, but not for a partition. With the watchdog, only an
 * engine outage exempts it.
 */
export class FenceChecker {
  readonly #ring: Ring;
  readonly #agreed: AgreedChecker;
  /** Tasks started without fencing. A later service of the same name may be fenced. */
  readonly #unfenced = new Set<TaskId>();
  /** Tasks under the watchdog, and when it last had no chance to kill them. */
  readonly #excusedAtMs = new Map<TaskId, number>();

  constructor(ring: Ring, agreed: AgreedChecker) {
    this.#ring = ring;
    this.#agreed = agreed;
  }

  look(): void {
    for (const [service, { spec }] of this.#ring.agreed.services) {
      const lease = leaseMs(spec);
      if (lease === undefined) continue;
      const running = this.#copiesOf(service);
      for (const copy of running) this.#checkWatchdog(copy, lease);
      const places = Map.groupBy(running, ({ slot }) => slot);
      for (const copies of places.values()) if (copies.length > 1) this.#checkCopies(copies);
    }
  }

  /** Called when a container is about to start. */
  onRun(host: Host, { taskId, name, labels }: ContainerRequest): void {
    const place = placeOf(labels);
    const lease = this.#leaseMs(place);
    if (lease === undefined) {
      this.#unfenced.add(taskId);
      return;
    }
    if (clusterVersionOf(host.daemon?.store.state.get() ?? {}) >= storageMinVersion)
      this.#excusedAtMs.set(taskId, host.machine.clock.monotonic());
    const leastMs = lease * (1 - clockSkew);
    const endedMs = this.#agreed.endedForMs(taskId) ?? 0;
    if (endedMs > lease * (1 + clockSkew) && host.unhinderedMs > resumingMs) {
      this.#fail(`${host.id} starts ${name}, which another node may run by now`);
    }
    if (endedMs > 0) return;
    for (const copy of this.#copiesOf(place.service)) {
      if (copy.slot !== place.slot || copy.id === taskId) continue;
      // No exemption applies: before the lease expires, only a report can prove the stop.
      const stoppedForMs = this.#agreed.endedForMs(copy.id) ?? 0;
      if (stoppedForMs < leastMs) {
        this.#fail(`${host.id} starts ${name} while ${copy.name} runs on ${copy.host.id}`);
      }
    }
  }

  /** One lease after its stop was committed, a successor may start. */
  #checkWatchdog({ host, id, name }: Copy, lease: number): void {
    const excusedAtMs = this.#excusedAtMs.get(id);
    if (excusedAtMs === undefined) return;
    const nowMs = host.machine.clock.monotonic();
    if (!host.engine.memory.isReachable) this.#excusedAtMs.set(id, nowMs);
    else if (nowMs - excusedAtMs > sweptWithinMs && (this.#agreed.endedForMs(id) ?? 0) > lease) {
      this.#fail(`${name} outlives its lease on ${host.id}`);
    }
  }

  #checkCopies(copies: readonly Copy[]): void {
    const wanted = copies.filter(({ id }) => this.#isWanted(id));
    const places = copies.map(({ host, name }) => `${name} on ${host.id}`).join(" and ");
    if (wanted.length > 1) this.#fail(`a fenced slot has two desired tasks: ${places}`);
    // `onRun` has checked the start of the newest. If it is stopped too, it may take its time.
    const newest = copies.toSorted((a, b) => this.#madeAt(b.id) - this.#madeAt(a.id))[0];
    const late = copies.find(
      (copy) =>
        copy.id !== newest?.id &&
        !this.#isWanted(copy.id) &&
        copy.host.unhinderedMs > stoppedWithinMs,
    );
    if (late !== undefined) this.#fail(`${late.host.id} still runs a fenced copy: ${places}`);
  }

  #isWanted(id: TaskId): boolean {
    return this.#ring.agreed.tasks.get(id)?.desired === "running";
  }

  /** A task's creation index. A deleted task counts as the oldest. */
  #madeAt(id: TaskId): number {
    return this.#ring.agreed.tasks.get(id)?.createdAtIndex ?? 0;
  }

  #copiesOf(service: ServiceKey): readonly (Copy & { readonly slot: string })[] {
    return this.#ring.hosts.flatMap((host) =>
      host.engine
        .running()
        .filter((each) => serviceOf(each) === service && !this.#unfenced.has(taskOf(each)))
        .map((each) => ({
          host,
          id: taskOf(each),
          name: host.engine.nameOf(each.id),
          slot: placeOf(each.labels).slot,
        })),
    );
  }

  #leaseMs({ service }: Place): number | undefined {
    const spec = this.#ring.agreed.services.get(service)?.spec;
    return spec === undefined ? undefined : leaseMs(spec);
  }

  #fail(text: string): void {
    this.#ring.violated(text);
  }
}

function placeOf(labels: Container["labels"]): Place {
  return {
    service: serviceOf({ labels }),
    slot: labels[containerLabels.slot] ?? "",
  };
}
