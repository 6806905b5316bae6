// Routes local service connections to tasks, and authorizes those from other nodes.

import type { Socket } from "node:net";
import type { NodeId, Random, ReadableCell, ServiceKey, TaskId } from "../../../lib/index.ts";
import type { Caller, CallFailure, Way } from "../call.ts";
import { type Directory, type Entry, listeners, type Party } from "../directory.ts";
import { destinationOf, judgeCall, type Verdict } from "../judge-call.ts";
import { type NamedTask, ranks } from "../name-table.ts";
import { mayTakeShortcut } from "../plan-wiring.ts";
import { barrierBetween } from "../reach.ts";
import type { RefusalCounts } from "../refusal-counts.ts";
import { Turns } from "../turns.ts";
import { isStillWaking } from "../waking.ts";
import type { Door } from "../wiring.ts";
import type { Admit, Carrier, Flow, FlowListener } from "./carrier.ts";
import { hasEnded, untilKnown } from "./dns/known-names.ts";
import type { OpenFlow } from "./netfilter/flows.ts";

/** How long to wait for an unknown source task to appear. Less than the peer's connect timeout. */
const unheardMs = 700;
const attemptsMax = 8;

export type Origin = Party | "machine" | "outside";

/** Counts the connections of an autoscaled service, and holds them while it wakes. */
interface Demand {
  count(change: number): void;
  reach(
    isReady: () => boolean,
    attempt: () => Promise<true | undefined>,
  ): Promise<true | undefined>;
}

export type CallsOptions = {
  readonly carrier: Carrier;
  readonly random: Random;
  /** Counts connections per task, for draining. */
  readonly usage: { begin(task: TaskId): void; end(task: TaskId): void };
  readonly demands?: { of(service: ServiceKey): Demand | undefined };
  readonly isDaemonAttached: () => boolean;
};

type Surroundings = {
  readonly directory: ReadableCell<Directory | undefined>;
  readonly refusals: RefusalCounts;
  /** Returns undefined until the range is routed on this host. */
  readonly machine: () => { readonly resolver: string; readonly hasShortcuts: boolean } | undefined;
};

type Attempt = (way: Way, task: NamedTask) => Promise<CallFailure | undefined>;

export class Calls {
  readonly #options: CallsOptions & Surroundings;
  readonly #turns: Turns;

  constructor(options: CallsOptions & Surroundings) {
    this.#options = options;
    this.#turns = new Turns(options.random);
  }

  /**
   * Resolves with whether a task accepted the connection. If so, `onEnd` is called when it closes.
   */
  connect(socket: Socket, origin: Origin, door: Door, onEnd: () => void): Promise<boolean> {
    return this.#reach(origin, door, async (way, task) => {
      const endTaskUse = this.#beginUse(task);
      const demand = this.#demandAt(origin, door);
      demand?.count(1);
      const endUse = () => {
        endTaskUse();
        demand?.count(-1);
      };
      const failure = await this.#options.carrier.connect(socket, way, () => {
        endUse();
        onEnd();
      });
      if (failure !== undefined) endUse();
      return failure;
    });
  }

  async openFlow(
    origin: Origin,
    door: Door,
    listener: FlowListener,
  ): Promise<OpenFlow | undefined> {
    let opened: OpenFlow | undefined;
    await this.#reach(origin, door, async (way, task) => {
      const flow = await this.#options.carrier.openFlow(way, listener);
      if (typeof flow === "string") return flow;
      const counted: Flow = {
        send: (datagram) => {
          this.#demandAt(origin, door)?.count(0);
          flow.send(datagram);
        },
        close: () => flow.close(),
      };
      opened = { flow: counted, isCurrent: () => this.#isCurrent(origin, door, task) };
      return undefined;
    });
    return opened;
  }

  readonly admit: Admit = async (call, nodes) => {
    const { directory, refusals, isDaemonAttached } = this.#options;
    const judge = (by: Directory | undefined): Verdict =>
      by === undefined
        ? { kind: "absent" }
        : judgeCall(by, call, { nodes, isUnattended: !isDaemonAttached() });
    let verdict = judge(directory.get());
    if (verdict.kind === "unknownSource" || directory.get() === undefined) {
      await untilKnown(directory, (next) => judge(next).kind !== "unknownSource", unheardMs);
      verdict = judge(directory.get());
    }
    if (verdict.kind === "absent") return "absent";
    if (verdict.kind !== "admitted") {
      refusals.add(verdict);
      return "refused";
    }
    const { task, destination } = verdict;
    if (hasEnded(task)) return "absent";
    const onEnd = this.#beginUse(call.protocol === "tcp" ? task : undefined);
    return { ...destination, from: this.#sourceOf(call.caller, destination.address), onEnd };
  };

  /** Connections within a service, including its own health checks, do not count as demand. */
  #demandAt(origin: Origin, { address }: Door): Demand | undefined {
    const service = this.#options.directory.get()?.entries.get(address)?.service;
    if (!service?.isMetered) return undefined;
    const isOwn = typeof origin !== "string" && origin.service.key === service.key;
    return isOwn ? undefined : this.#options.demands?.of(service.key);
  }

  /** Routes a connection, first waking the service if needed. A denied client wakes nothing. */
  async #reach(origin: Origin, door: Door, attempt: Attempt): Promise<boolean> {
    const demand = this.#demandAt(origin, door);
    if (demand === undefined) return await this.#place(origin, door, attempt);
    const directory = this.#options.directory.get();
    const entry = directory?.entries.get(door.address);
    if (!directory || !entry || !this.#isAllowed(directory, origin, entry)) return false;
    const isReady = () => {
      const now = this.#options.directory.get()?.entries.get(door.address);
      return now !== undefined && !isStillWaking(now, door);
    };
    const place = async () => (await this.#place(origin, door, attempt)) || undefined;
    return (await demand.reach(isReady, place)) ?? false;
  }

  /** Tries tasks in order. Retrying is safe, since no data is sent until an attempt succeeds. */
  async #place(origin: Origin, door: Door, attempt: Attempt): Promise<boolean> {
    const directory = this.#options.directory.get();
    const entry = directory?.entries.get(door.address);
    if (
      directory === undefined ||
      entry === undefined ||
      !this.#isAllowed(directory, origin, entry)
    )
      return false;
    const isPastShortcut = !entry.service.isMetered && this.#isPastShortcut(origin, door);
    const givenUp = new Set<NodeId>();
    let attempts = 0;
    for (const task of this.#turns.order(entry, { ...door, isPastShortcut })) {
      const way = givenUp.has(task.nodeId)
        ? undefined
        : this.#wayTo(directory, task, callerOf(origin), door);
      if (way === undefined) continue;
      const failure = await attempt(way, task);
      attempts += 1;
      if (failure === undefined || attempts >= attemptsMax) return failure === undefined;
      if (failure !== "absent") givenUp.add(task.nodeId);
    }
    return false;
  }

  #isPastShortcut(origin: Origin, { protocol, address }: Door): boolean {
    if (typeof origin === "string" || protocol !== "tcp") return false;
    return this.#options.machine()?.hasShortcuts === true && mayTakeShortcut(origin, address);
  }

  #isAllowed(directory: Directory, origin: Origin, { service: to }: Entry): boolean {
    if (origin === "outside") return true;
    const [from, why] =
      origin === "machine"
        ? [origin, directory.barrierForMachine(directory.table.self, to)]
        : [origin.service.key, barrierBetween(origin.service, to)];
    if (why !== undefined) this.#options.refusals.add({ from, to: to.key, why });
    return why === undefined;
  }

  #wayTo(
    directory: Directory,
    task: NamedTask,
    caller: Caller,
    { protocol, address, port }: Door,
  ): Way | undefined {
    const node = directory.nodes.get(task.nodeId);
    if (node !== undefined)
      return { kind: "node", node, call: { protocol, to: address, port, task: task.id, caller } };
    const destination = hasEnded(task) ? undefined : destinationOf(task, protocol, port);
    return (
      destination && {
        kind: "local",
        ...destination,
        from: this.#sourceOf(caller, destination.address),
      }
    );
  }

  /** The range is local on every host, so the task can be shown the client's virtual IP. */
  #sourceOf(caller: Caller, destination: string): string | undefined {
    const machine = this.#options.machine();
    if (machine === undefined || caller.kind === "outside" || destination.includes(":"))
      return undefined;
    return caller.kind === "task" ? caller.address : machine.resolver;
  }

  /** Whether both ends of a flow are unchanged and still allowed to communicate. */
  #isCurrent(origin: Origin, door: Door, before: NamedTask): boolean {
    const directory = this.#options.directory.get();
    const entry = directory?.entries.get(door.address);
    if (directory === undefined || entry === undefined) return false;
    const task = listeners(entry, "udp", door.port).find(({ id }) => id === before.id);
    if (task === undefined || task.here?.pid !== before.here?.pid) return false;
    const isWorse = (task.rank ?? 0) > ((before.rank ?? 0) | ranks.unattended);
    const caller = typeof origin === "string" ? origin : directory.tasks.get(origin.task.id);
    return !isWorse && caller !== undefined && this.#isAllowed(directory, caller, entry);
  }

  /**
   * Counts only host network tasks. Other tasks' connections are read from their network namespace.
   */
  #beginUse(task: NamedTask | undefined): () => void {
    const { usage } = this.#options;
    if (task?.here === undefined || !task.isOnMachine) return () => undefined;
    usage.begin(task.id);
    return () => usage.end(task.id);
  }
}

function callerOf(origin: Origin): Caller {
  if (typeof origin === "string") return { kind: origin };
  return { kind: "task", task: origin.task.id, address: origin.task.address };
}
