import type { QueuedChange } from "../../src/features/offline-queue/index.ts";
import { type Random, randomBelow, type ServiceKey, splitServiceKey } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { type Command, type Service, serviceKeyOf } from "../../src/model/state/index.ts";
import type { Decision } from "./daemon.ts";
import type { Guest } from "./guest.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";
import { isGood, SpecMaker } from "./services.ts";
import type { Act, Swarm } from "./swarm.ts";

/** Generates the workload: random user actions, sent to random nodes. */
export class Users {
  acted = 0;
  readonly #ring: Ring;
  readonly #onDecided: (intent: QueuedChange, decision: Decision) => void;
  readonly #swarm: Swarm;
  readonly #guest: Guest;
  readonly #random: Random;
  readonly #specs: SpecMaker;
  #isOver = false;

  constructor(options: {
    readonly ring: Ring;
    readonly swarm: Swarm;
    readonly random: Random;
    readonly guest: Guest;
    readonly onDecided: (intent: QueuedChange, decision: Decision) => void;
  }) {
    this.#ring = options.ring;
    this.#onDecided = options.onDecided;
    this.#swarm = options.swarm;
    this.#guest = options.guest;
    this.#random = options.random;
    this.#specs = new SpecMaker(options.random, options.swarm);
  }

  /** Draws the initial services. */
  firstSpecs(): readonly ServiceSpec[] {
    return Array.from({ length: this.#swarm.services }, () => this.#specs.fresh());
  }

  begin(): void {
    const ms = Math.round(2 * this.#random.next() * this.#swarm.actGapMs);
    this.#ring.queue.after(ms, () => {
      if (this.#isOver) return;
      const act = this.#one(this.#swarm.acts);
      if (act !== undefined) this.#act(act);
      this.begin();
    });
  }

  /** Stops generating requests. */
  end(): void {
    this.#isOver = true;
  }

  /** The final commands: they fix faulty and paused services, and sometimes add one more update. */
  lastWishes(): readonly Command[] {
    const servers = [...this.#ring.agreed.services.values()].filter(({ spec }) => isServer(spec));
    const last = this.#random.next() < 0.5 ? this.#one(servers) : undefined;
    const specs = servers
      .filter((service) => {
        const { spec, rollout } = service;
        return service === last || rollout === "paused" || !isGood(spec.template);
      })
      .map(({ spec }) => this.#specs.updated(spec, { isBad: false }));
    return specs.length === 0 ? [] : [{ kind: "put_services", specs, nowMs: this.#nowMs() }];
  }

  /** Randomly cancels or releases rejected queued changes. */
  decide(): void {
    for (const { id, daemon, machine } of this.#ring.awake) {
      const refused = daemon?.intents.get().find(({ refusal }) => refusal !== undefined);
      if (daemon === undefined || refused === undefined) continue;
      const what = this.#isOver || this.#random.next() < 0.5 ? "cancel" : "release";
      this.#ring.context.note(() => `user: ${what} of queued ${refused.number} at ${id}`);
      this.#onDecided(refused, what);
      // This fails without a quorum, or while the change is being committed.
      machine.act(() => void daemon.decide(refused.number, what).catch(() => undefined));
    }
  }

  #act(act: Act): void {
    if (this.#random.next() < 0.3) this.decide();
    this.#ask(act, this.#one(this.#ring.awake), this.#commandOf(act));
  }

  #ask(act: Act, host: Host | undefined, command: Command | undefined): void {
    if (host === undefined || command === undefined) return;
    this.acted += 1;
    this.#ring.context.note(() => `user: ${act} at ${host.id}: ${nameOf(command)}`);
    this.#ring.submit(host, command, { author: this.#guest.authorAt(host) });
    if (command.kind === "remove_services")
      for (const key of command.services) this.#mayBringBack(key);
  }

  /**
   * Sometimes reuses a removed name for a new service of any kind, often while the old tasks are
   * still stopping.
   */
  #mayBringBack(key: ServiceKey): void {
    if (this.#random.next() < 0.5) return;
    this.#ring.queue.after(randomBelow(this.#random, 4_000), () => {
      if (this.#isOver || this.#ring.agreed.services.has(key)) return;
      const fresh = this.#specs.fresh(splitServiceKey(key).name);
      const specs = [this.#specs.updated(fresh, { isBad: false })];
      this.#ask("up", this.#one(this.#ring.awake), {
        kind: "put_services",
        specs,
        nowMs: this.#nowMs(),
      });
    });
  }

  #commandOf(act: Act): Command | undefined {
    const { services, nodes } = this.#ring.agreed;
    const nowMs = this.#nowMs();
    const [key, service] = this.#one([...services]) ?? [];
    if (act === "up") {
      const isFull = services.size >= this.#swarm.services + 3;
      return isFull ? undefined : { kind: "put_services", specs: [this.#specs.fresh()], nowMs };
    }
    if (act === "drain" || act === "resume") {
      const node = this.#one([...nodes.values()]);
      if (node === undefined) return undefined;
      const drained = [...nodes.values()].filter(({ eligibility }) => eligibility === "drain");
      if (act === "drain" && drained.length >= nodes.size - 2) return undefined;
      const eligibility = act === "drain" ? "drain" : "active";
      return { kind: "set_eligibility", nodeId: node.id, eligibility };
    }
    return key === undefined || service === undefined
      ? undefined
      : this.#changeOf(act, key, service);
  }

  #changeOf(
    act: Exclude<Act, "up" | "drain" | "resume">,
    key: ServiceKey,
    service: Service,
  ): Command {
    const nowMs = this.#nowMs();
    switch (act) {
      case "update":
      case "bad_update":
      case "redeploy":
        return { kind: "put_services", specs: [this.#next(service, act)], nowMs };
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

  #next({ spec }: Service, act: "update" | "bad_update" | "redeploy"): ServiceSpec {
    return act === "redeploy" ? spec : this.#specs.updated(spec, { isBad: act === "bad_update" });
  }

  #nowMs(): number {
    return this.#one(this.#ring.hosts)?.machine.clock.now() ?? 0;
  }

  #one<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.#random, values.length)];
  }
}

function isServer({ mode }: ServiceSpec): boolean {
  return mode.kind === "replicated" || mode.kind === "global";
}

function nameOf(command: Command): string {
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
