import type { QueuedChange } from "../../src/features/offline-queue/index.ts";
import { type Random, randomBelow, type ServiceKey, splitServiceKey } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { type Command, type Service, serviceKeyOf } from "../../src/model/state/index.ts";
import { listReruns } from "../../src/model/state/reruns.ts";
import type { SimCluster } from "./cluster.ts";
import type { Decision } from "./daemon.ts";
import type { SimHost } from "./host.ts";
import { LaterSettings } from "./later-settings.ts";
import type { RevokedClient } from "./revoked-client.ts";
import { isFaultFree, SpecGenerator } from "./services.ts";
import type { ClusterSwarmConfig, UserAction } from "./swarm.ts";

/** Generates the workload: random user actions, sent to random nodes. */
export class Users {
  actionCount = 0;
  readonly #cluster: SimCluster;
  readonly #onDecided: (change: QueuedChange, decision: Decision) => void;
  readonly #swarm: ClusterSwarmConfig;
  readonly #revokedClient: RevokedClient;
  readonly #random: Random;
  readonly #specs: SpecGenerator;
  readonly #later: LaterSettings;
  #isOver = false;

  constructor(options: {
    readonly cluster: SimCluster;
    readonly swarm: ClusterSwarmConfig;
    readonly seed: number;
    readonly random: Random;
    readonly revokedClient: RevokedClient;
    readonly onDecided: (change: QueuedChange, decision: Decision) => void;
  }) {
    this.#cluster = options.cluster;
    this.#onDecided = options.onDecided;
    this.#swarm = options.swarm;
    this.#revokedClient = options.revokedClient;
    this.#random = options.random;
    this.#specs = new SpecGenerator(options.random, { ...options.swarm, allowsOneShots: true });
    this.#later = new LaterSettings(options.seed);
  }

  /** Draws the initial services. */
  initialSpecs(): readonly ServiceSpec[] {
    const specs = Array.from({ length: this.#swarm.services }, () => this.#specs.create());
    return specs.map((spec) => this.#later.addTo(spec, this.#cluster.committed));
  }

  begin(): void {
    const ms = Math.round(2 * this.#random.next() * this.#swarm.actionGapMs);
    this.#cluster.queue.after(ms, () => {
      if (this.#isOver) return;
      const action = this.#pick(this.#swarm.actions);
      if (action !== undefined) this.#perform(action);
      this.begin();
    });
  }

  /** Stops generating requests. */
  end(): void {
    this.#isOver = true;
  }

  /** The final commands: they fix faulty and paused services, and sometimes add one more update. */
  finalCommands(): readonly Command[] {
    const servers = [...this.#cluster.committed.services.values()].filter(({ spec }) =>
      isServer(spec),
    );
    const last = this.#random.next() < 0.5 ? this.#pick(servers) : undefined;
    const specs = servers
      .filter((service) => {
        const { spec, rollout } = service;
        return service === last || rollout === "paused" || !isFaultFree(spec.template);
      })
      .map(({ spec }) => this.#specs.update(spec, { isBad: false }));
    return specs.length === 0 ? [] : [{ kind: "put_services", specs, nowMs: this.#nowMs() }];
  }

  /** Randomly cancels or releases rejected queued changes. */
  decide(): void {
    for (const { id, daemon, process } of this.#cluster.awake) {
      const refused = daemon?.queuedChanges.get().find(({ refusal }) => refusal !== undefined);
      if (daemon === undefined || refused === undefined) continue;
      const decision = this.#isOver || this.#random.next() < 0.5 ? "cancel" : "retry";
      this.#cluster.context.trace(() => `user: ${decision} of queued ${refused.number} at ${id}`);
      this.#onDecided(refused, decision);
      // This fails without a quorum, or while the change is being committed.
      process.dispatch(() => void daemon.decide(refused.number, decision).catch(() => undefined));
    }
  }

  #perform(action: UserAction): void {
    if (this.#random.next() < 0.3) this.decide();
    const host = this.#pick(this.#cluster.awake);
    const command = this.#drawCommand(action);
    this.#submit(action, host, command && this.#withPlatforms(this.#withComposeBehavior(command)));
    const nowMs = host?.process.clock.now() ?? 0;
    this.#submit("cancel", host, this.#later.drawCancellation(this.#cluster.committed, nowMs));
  }

  #withLaterSettings(command: Command): Command {
    if (command.kind !== "put_services") return command;
    const specs = command.specs.map((spec) => this.#later.addTo(spec, this.#cluster.committed));
    return { ...command, specs };
  }

  /** Limits a new image to the hosts' platform. Like the daemon, it leaves a deployed one alone. */
  #withPlatforms(command: Command): Command {
    const { committed } = this.#cluster;
    if (command.kind !== "put_services") return command;
    const specs = command.specs.map((spec) => {
      const { image } = spec.template;
      if (committed.services.get(serviceKeyOf(spec))?.spec.template.image === image) return spec;
      return { ...spec, template: { ...spec.template, platformImages: { "linux/amd64": image } } };
    });
    return { ...command, specs };
  }

  /** Every third deploy adds `x-behavior: compose`. */
  #withComposeBehavior(command: Command): Command {
    if (command.kind !== "put_services" || this.actionCount % 3 !== 0) return command;
    const specs = command.specs.map((spec) => ({ ...spec, onlyReportsHealth: true as const }));
    return { ...command, specs };
  }

  #submit(
    action: UserAction | "cancel",
    host: SimHost | undefined,
    command: Command | undefined,
  ): void {
    if (host === undefined || command === undefined) return;
    this.actionCount += 1;
    this.#cluster.context.trace(() => `user: ${action} at ${host.id}: ${describeCommand(command)}`);
    const author = this.#revokedClient.authorAt(host);
    this.#cluster.submit(host, this.#withLaterSettings(command), { author });
    if (command.kind === "remove_services")
      for (const key of command.services) this.#maybeRecreate(key);
  }

  /**
   * Sometimes reuses a removed name for a new service of any kind, often while the old tasks are
   * still stopping.
   */
  #maybeRecreate(key: ServiceKey): void {
    if (this.#random.next() < 0.5) return;
    this.#cluster.queue.after(randomBelow(this.#random, 4_000), () => {
      if (this.#isOver || this.#cluster.committed.services.has(key)) return;
      const fresh = this.#specs.create(splitServiceKey(key).name);
      const specs = [this.#specs.update(fresh, { isBad: false })];
      this.#submit("up", this.#pick(this.#cluster.awake), {
        kind: "put_services",
        specs,
        nowMs: this.#nowMs(),
      });
    });
  }

  #drawCommand(action: UserAction): Command | undefined {
    const { services, nodes } = this.#cluster.committed;
    const nowMs = this.#nowMs();
    const [key, service] = this.#pick([...services]) ?? [];
    if (action === "up") {
      const isFull = services.size >= this.#swarm.services + 3;
      return isFull ? undefined : { kind: "put_services", specs: [this.#specs.create()], nowMs };
    }
    if (action === "drain" || action === "resume") {
      const node = this.#pick([...nodes.values()]);
      if (node === undefined) return undefined;
      const drained = [...nodes.values()].filter(({ eligibility }) => eligibility === "drain");
      if (action === "drain" && drained.length >= nodes.size - 2) return undefined;
      const eligibility = action === "drain" ? "drain" : "active";
      return { kind: "set_eligibility", nodeId: node.id, eligibility };
    }
    return key === undefined || service === undefined
      ? undefined
      : this.#drawServiceCommand(action, key, service);
  }

  #drawServiceCommand(
    action: Exclude<UserAction, "up" | "drain" | "resume">,
    key: ServiceKey,
    service: Service,
  ): Command {
    const nowMs = this.#nowMs();
    switch (action) {
      case "update":
      case "bad_update":
        return { kind: "put_services", specs: [this.#next(service, action)], nowMs };
      case "redeploy": {
        const specs = [this.#next(service, action)];
        // The checker knows a rerun by the tasks that it stops.
        const mayRerun = service.completedSlots === undefined;
        const rerun = mayRerun ? listReruns(this.#cluster.committed, specs, "finished") : [];
        return { kind: "put_services", specs, ...(rerun.length > 0 && { rerun }), nowMs };
      }
      case "scale":
        return { kind: "scale_service", service: key, replicas: this.#specs.replicas(), nowMs };
      case "rollback":
        return { kind: "roll_back_service", service: key, nowMs };
      case "rm":
        return { kind: "remove_services", services: [key] };
      case "trigger":
        return { kind: "trigger_job", service: key, nowMs };
      case "suspend": {
        const isSuspended = service.spec.schedule?.isSuspended !== true;
        return { kind: "suspend_schedule", service: key, isSuspended, nowMs };
      }
    }
  }

  #next({ spec }: Service, action: "update" | "bad_update" | "redeploy"): ServiceSpec {
    return action === "redeploy"
      ? spec
      : this.#specs.update(spec, { isBad: action === "bad_update" });
  }

  #nowMs(): number {
    return this.#pick(this.#cluster.hosts)?.process.clock.now() ?? 0;
  }

  #pick<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.#random, values.length)];
  }
}

function isServer({ mode }: ServiceSpec): boolean {
  return mode.kind === "replicated" || mode.kind === "global";
}

function describeCommand(command: Command): string {
  switch (command.kind) {
    case "put_services":
      return command.specs
        .map((spec) => `${serviceKeyOf(spec)} ${JSON.stringify(spec.mode)}`)
        .join(", ");
    case "scale_service":
      return `${command.service} to ${command.replicas}`;
    case "set_eligibility":
      return `${command.nodeId} ${command.eligibility}`;
    default:
      return "service" in command ? command.service : "";
  }
}
