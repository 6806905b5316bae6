// Simulates the node hook: the real controllers, scheduler and state machine, and a cloud provider.

import { ok, strictEqual } from "node:assert";
import type { HookContext, HookMessage } from "../../../src/features/capacity/node-hook/context.ts";
import { startHookControllers } from "../../../src/features/capacity/node-hook/controllers.ts";
import { Cell, type NodeId, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  findNodeHook,
  type NodeHook,
  nodeHookName,
} from "../../../src/model/state/automation/added-nodes.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterNode, template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

/** A node has room for one task of this template. */
export const large = template({ reservations: { cpuMillis: 3_000 } });

type Host = { readonly name: string; readonly token: string; joinsAtMs: number };

export class HookWorld implements AsyncDisposable {
  readonly cluster = new FakeCluster(["n1", "n2", "n3"]);
  readonly messages: HookMessage[] = [];
  readonly events: string[] = [];
  /** The provider's hosts, by request id. */
  readonly hosts = new Map<string, Host>();
  /** The nodes with data that only their disks show. */
  readonly unrecordedData = new Set<string>();
  voters = ["n1", "n2", "n3"].map(nodeId);
  leader = nodeId("n1");
  booted = 0;
  bootMs = 20_000;
  /** How long the hook runs before it creates a host. */
  createMs = 0;
  /** Called before and after each effect of the leader. It may throw, or change the world. */
  intercept: (step: string) => void = () => undefined;
  readonly #clock = new VirtualClock(this.cluster.now);
  readonly #state = new Cell(this.cluster.state);
  readonly #observations = new Cell(this.cluster.observations);
  readonly #explanations = new Cell(this.cluster.lastPlan.explanations);
  readonly #evacuated = new Set<NodeId>();
  #term: { readonly controllers: AsyncDisposable; readonly end: AbortController } | undefined;

  constructor(spec: Partial<NodeHook["spec"]> = {}) {
    this.setHook(spec);
  }

  get status() {
    return findNodeHook(this.cluster.state)?.status ?? {};
  }

  get nodes(): readonly string[] {
    return [...this.cluster.state.nodes.keys()].sort();
  }

  setHook(spec: Partial<NodeHook["spec"]> = {}): void {
    const defaults = {
      hook: { command: ["hook"] },
      maxNodes: 2,
      addAfterMs: 10_000,
      removeAfterMs: 30_000,
      joinTimeoutMs: 120_000,
    };
    this.cluster.submit({
      kind: "put_automation",
      record: { ...nodeHookName, spec: { ...defaults, ...spec } },
    });
  }

  deploy(replicas: number, overrides: Partial<ServiceSpec> = {}): void {
    this.cluster.put({ mode: { kind: "replicated", replicas }, template: large, ...overrides });
  }

  /** The leader has no further effects, and the next one starts within a second. */
  crashLeader(): void {
    this.#term?.end.abort();
  }

  async run(seconds: number, check: () => void = () => undefined): Promise<void> {
    const { cluster } = this;
    for (let second = 0; second < seconds; second += 1) {
      this.#joinHosts();
      cluster.run(1_000, check, 1_000);
      this.#state.set(cluster.state);
      this.#observations.set(cluster.observations);
      this.#explanations.set(cluster.lastPlan.explanations);
      if (this.#term?.end.signal.aborted !== false) await this.#elect();
      await this.#clock.advance(1_000);
      this.#checkMessages();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#term?.controllers[Symbol.asyncDispose]();
  }

  async #elect(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.cluster.changeLeader();
    this.#explanations.set(new Map());
    const end = new AbortController();
    this.#term = { controllers: startHookControllers(this.#createContext(end.signal)), end };
  }

  #createContext(term: AbortSignal): HookContext {
    const perform = async <Result>(step: string, effect: () => Result) => {
      this.intercept(`before ${step}`);
      term.throwIfAborted();
      const result = effect();
      this.intercept(`after ${step}`);
      term.throwIfAborted();
      return result;
    };
    const submit = (command: Command) => perform(command.kind, () => this.#apply(command));
    return {
      self: this.leader,
      state: this.#state,
      observations: this.#observations,
      explanations: this.#explanations,
      clock: this.#clock,
      logger: silentLogger,
      submit,
      voters: () => this.voters,
      transferLeadership: async () => {
        this.leader = nodeId("n1");
        this.crashLeader();
      },
      recordEvent: ({ reason }) => this.events.push(reason),
      issueToken: async (ttlMs) => {
        const [id, createdAtMs] = [`r${this.cluster.state.index}`, this.#clock.now()];
        const token = {
          id,
          role: "node",
          secretHash: "",
          usesLeft: 1,
          createdAtMs,
          expiresAtMs: createdAtMs + ttlMs,
        } as const;
        await submit({ kind: "put_token", token });
        return { id, sealedToken: { key: "", box: id } };
      },
      openToken: ({ box }) => `the-secret-join-token-of-${box}`,
      callHook: async (_, message, options) => {
        if (message.event === "node-needed" && this.createMs > 0)
          await this.#clock.sleep(this.createMs, options);
        await perform(message.event, () => this.#receive(message));
      },
      inspectDisk: (node) =>
        perform("inspection", () => (this.unrecordedData.has(node) ? "it holds data" : undefined)),
      evacuate: (node) => perform("evacuation", () => void this.#evacuated.add(node)),
    };
  }

  #apply(command: Command) {
    const { state, outcome } = apply(this.cluster.state, this.cluster.state.index + 1, command);
    this.cluster.state = state;
    this.#state.set(state);
    return outcome;
  }

  #receive(message: HookMessage): void {
    this.messages.push(message);
    if (message.event !== "node-needed") this.hosts.delete(message.requestId);
    else if (!this.hosts.has(message.requestId)) {
      this.booted += 1;
      const joinsAtMs = this.cluster.now + this.bootMs;
      this.hosts.set(message.requestId, {
        name: `x${this.booted}`,
        token: message.token,
        joinsAtMs,
      });
    }
  }

  #joinHosts(): void {
    const nowMs = this.cluster.now;
    for (const [tokenId, host] of this.hosts) {
      if (host.joinsAtMs > nowMs) continue;
      host.joinsAtMs = Infinity;
      const node = clusterNode(host.name, { admittedAtMs: nowMs });
      if (this.#apply({ kind: "admit_node", node, tokenId, nowMs }).kind === "accepted")
        this.cluster.setMember(host.name, "alive");
    }
  }

  #checkMessages(): void {
    for (const { requestId, name } of this.cluster.state.nodes.values())
      ok(
        requestId === undefined || this.hosts.has(requestId),
        `the host of the member ${name} was deleted`,
      );
    for (const message of this.messages) {
      if (message.event === "node-needed")
        strictEqual(message.token, this.hosts.get(message.requestId)?.token ?? message.token);
      if (message.event !== "node-idle") continue;
      const id = nodeId(message.node.id);
      ok(this.#evacuated.has(id) && !this.unrecordedData.has(id), `${id} was released with data`);
      ok(!this.voters.includes(id), `${id} was released as a voter`);
    }
  }
}
