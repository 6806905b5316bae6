// Generates random service specs for the cluster simulation.

import { type Random, randomBelow } from "../../src/lib/index.ts";
import { minFenceAfterMs } from "../../src/model/spec/fencing-lease.ts";
import type { PortSpec, ServiceSpec, TaskTemplate } from "../../src/model/spec/index.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  clusterVersionOf,
  maxClusterVersion,
  type Service,
} from "../../src/model/state/index.ts";

/** How a simulated container behaves. It is encoded in the container's environment. */
export type Behaviour = {
  /** The approximate time until its health check passes. */
  readonly warmMs: number;
  /** The approximate time until it exits. 0 means never. */
  readonly endsAfterMs: number;
  readonly failRate: number;
  /** The maximum time that it takes to stop. 0 means at once. */
  readonly stopMs: number;
};

export const namespace = "sim";

const variable = "BEHAVIOUR";

/** An image with this digest crashes, whatever its environment says. */
export const brokenDigest = `sha256:${"bad0".repeat(16)}`;
const crashes: Behaviour = { warmMs: 0, endsAfterMs: 700, failRate: 1, stopMs: 0 };

export function behaviourOf({ image, environment }: TaskTemplate): Behaviour {
  if (image.endsWith(brokenDigest)) return crashes;
  return JSON.parse(environment[variable] ?? "{}") as Behaviour;
}

/** The value that distinguishes successive specs of a service. */
export function versionOf({ environment }: TaskTemplate): string {
  return environment["VERSION"] ?? "0";
}

/** Whether the container is fault-free, so that any failure has another cause. */
export function isFaultFree(template: TaskTemplate): boolean {
  const { endsAfterMs, warmMs, failRate } = behaviourOf(template);
  return failRate === 0 && endsAfterMs === 0 && warmMs < 60_000;
}

/** Whether a service starts first only by default, and so must not wait for its own room. */
export function yieldsRoom(state: ClusterState, service: Service): boolean {
  const { order, waitsForRoom } = activeRolloutSpec(service);
  const isCompose = service.spec.template.sandbox === undefined;
  const isUpgraded = clusterVersionOf(state) === maxClusterVersion;
  return isCompose && isUpgraded && order === "start-first" && !waitsForRoom;
}

type Features = {
  readonly hasJobs: boolean;
  readonly hasFences: boolean;
  readonly hasPriorities: boolean;
  readonly allowsOneShots?: boolean;
};

/** Draws random specs and updates to them. */
export class SpecGenerator {
  readonly #random: Random;
  readonly #kinds: Features;
  #count = 0;

  constructor(random: Random, kinds: Features) {
    this.#random = random;
    this.#kinds = kinds;
  }

  /** Draws a new service. */
  create(name = `s${this.#count + 1}`): ServiceSpec {
    this.#count += 1;
    const roll = this.#random.next();
    const { hasJobs, hasFences } = this.#kinds;
    if (hasJobs && roll < 0.15) return this.#job(name, undefined);
    if (hasJobs && roll < 0.3) return this.#job(name, this.#pick(["* * * * *", "*/2 * * * *"]));
    const server = this.#server(name, roll > 0.9);
    return hasFences && roll > 0.3 && roll < 0.9 ? this.#fenced(server) : server;
  }

  /** The same service with another template. */
  update(spec: ServiceSpec, { isBad }: { readonly isBad: boolean }): ServiceSpec {
    this.#count += 1;
    const isJob = spec.mode.kind !== "replicated" && spec.mode.kind !== "global";
    const behaviour = isBad && !isJob ? this.#bad() : this.#good();
    const before = behaviourOf(spec.template);
    const kept = isJob || spec.mayComplete ? before : behaviour;
    const environment = { [variable]: JSON.stringify(kept), VERSION: String(this.#count) };
    const image = `${spec.name}:${this.#count}`;
    return { ...spec, template: { ...spec.template, image, environment, hostPorts: [] } };
  }

  /** A service whose only task always crashes. */
  crashLoop(name: string): ServiceSpec {
    const template = this.#template(crashes, name);
    return { ...this.#base(name), mode: { kind: "replicated", replicas: 1 }, template };
  }

  /** A service whose only task never fails, and that is rolled back if an update does. */
  steady(name: string): ServiceSpec {
    const template = this.#template({ warmMs: 0, endsAfterMs: 0, failRate: 0, stopMs: 0 }, name);
    const spec = this.crashLoop(name);
    const update = { ...spec.update, monitorMs: 5_000, failureAction: "rollback" } as const;
    return { ...spec, template, update };
  }

  replicas(): number {
    return randomBelow(this.#random, 7);
  }

  #server(name: string, isGlobal: boolean): ServiceSpec {
    const listening = this.#template(this.#good(), name);
    const exposure = this.#random.next();
    const hasPort = exposure < 0.8;
    // Of those without a route, half are workers, whose changes the proxies get in batches.
    const hostPorts: PortSpec[] =
      exposure < 0.3 ? [{ target: 80, protocol: "tcp", mode: "host", appProtocol: "auto" }] : [];
    const template =
      exposure < 0.9 ? { ...listening, hostPorts } : { ...listening, exposedPorts: [] };
    // A new image changes the list, so that the cluster records removed users.
    const options = { users: [{ name: "ann", hash: template.image }] };
    return {
      ...this.#base(name),
      mode: isGlobal ? { kind: "global" } : { kind: "replicated", replicas: 1 + this.replicas() },
      template: this.#random.next() < 0.7 ? { ...template, healthCheck: this.#check() } : template,
      ingress: hasPort ? [{ host: `${name}.test`, path: "/", port: 80, options }] : [],
      update: {
        parallelism: this.#pick([1, 1, 2, 0]),
        delayMs: this.#pick([0, 0, 1_000]),
        order: this.#pick(["start-first", "start-first", "stop-first"] as const),
        monitorMs: this.#pick([0, 2_000, 5_000, 5_000]),
        failureAction: this.#pick(["pause", "rollback", "continue"] as const),
        maxFailureRatio: 0,
      },
    };
  }

  /** Makes a service fenced: the old task stops first, and the next waits for its lease. */
  #fenced(spec: ServiceSpec): ServiceSpec {
    const minAfterMs = spec.template.stopGracePeriodMs + minFenceAfterMs;
    return {
      ...spec,
      update: { ...spec.update, order: "stop-first" },
      failover: { isFenced: true, afterMs: minAfterMs + this.#pick([0, 0, 5_000]) },
    };
  }

  #job(name: string, cron: string | undefined): ServiceSpec {
    const behaviour: Behaviour = {
      warmMs: 0,
      endsAfterMs: this.#pick([500, 3_000, 12_000]),
      failRate: this.#pick([0, 0, 0.3]),
      stopMs: 0,
    };
    const template = this.#template(behaviour, name);
    const completions = 1 + randomBelow(this.#random, 3);
    const retries = this.#pick([0, 2, 4]);
    const overlap = this.#pick(["forbid", "allow", "replace"] as const);
    const isGlobal = this.#random.next() < 0.2;
    if (cron === undefined && !isGlobal && overlap === "allow" && this.#kinds.allowsOneShots)
      return this.#oneShot(name, template, completions);
    return {
      ...this.#base(name),
      mode: isGlobal
        ? { kind: "global-job", retries }
        : { kind: "replicated-job", completions, parallelism: this.#pick([1, 2, 3]), retries },
      template: { ...template, restart: { condition: "none", delayMs: 0, windowMs: 0 } },
      ...(cron === undefined
        ? {}
        : { schedule: { cron, timezone: "UTC", overlap, isSuspended: false } }),
    };
  }

  /** A service without `restart` whose replicas exit. */
  #oneShot(name: string, template: TaskTemplate, replicas: number): ServiceSpec {
    return {
      ...this.#base(name),
      mode: { kind: "replicated", replicas },
      template: { ...template, exposedPorts: [] },
      mayComplete: [""],
    };
  }

  #base(name: string): Omit<ServiceSpec, "mode" | "template"> {
    return {
      namespace,
      name,
      labels: {},
      ports: [],
      ingress: [],
      update: {
        parallelism: 1,
        delayMs: 0,
        order: "start-first",
        monitorMs: 1_000,
        failureAction: "pause",
        maxFailureRatio: 0,
      },
      placement: { constraints: [], ...this.#priority() },
    };
  }

  #priority(): { readonly priority?: number } {
    const priority = this.#kinds.hasPriorities ? this.#pick([0, 0, 10, -5]) : 0;
    return priority === 0 ? {} : { priority };
  }

  #template(behaviour: Behaviour, name: string): TaskTemplate {
    return {
      image: `${name}:1`,
      environment: { [variable]: JSON.stringify(behaviour) },
      labels: {},
      exposedPorts: [80],
      hostPorts: [],
      mounts: [],
      init: false,
      readOnlyRoot: false,
      capAdd: [],
      capDrop: [],
      limits: {},
      reservations: { cpuMillis: this.#pick([100, 300, 800]) },
      restart: { condition: "any", delayMs: 0, windowMs: 0 },
      stopGracePeriodMs: this.#pick([1_000, 5_000]),
    };
  }

  #good(): Behaviour {
    const warmMs = this.#pick([0, 500, 3_000]);
    return { warmMs, endsAfterMs: 0, failRate: 0, stopMs: this.#pick([0, 500, 8_000]) };
  }

  /** A container that crashes, early or after serving for a while, or never becomes healthy. */
  #bad(): Behaviour {
    const crashes = this.#random.next() < 0.7;
    return {
      warmMs: crashes ? 0 : 3_600_000,
      endsAfterMs: crashes ? this.#pick([700, 3_500]) : 0,
      failRate: crashes ? 1 : 0,
      stopMs: 0,
    };
  }

  #check(): NonNullable<TaskTemplate["healthCheck"]> {
    return {
      test: { kind: "command", argv: ["check"] },
      intervalMs: 2_000,
      timeoutMs: 1_000,
      retries: 2,
      startPeriodMs: 3_000,
      startIntervalMs: 1_000,
    };
  }

  #pick<Value>(values: readonly [Value, ...Value[]]): Value {
    return values[randomBelow(this.#random, values.length)] ?? values[0];
  }
}
