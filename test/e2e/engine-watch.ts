// Tracks the task containers of several test hosts through their engines' event streams.

import http from "node:http";
import { createInterface } from "node:readline";
import { containerLabels } from "../../src/agent/runtime/index.ts";

/** A running task container. */
export type RunningContainer = {
  readonly id: string;
  readonly host: number;
  readonly service: string;
  readonly slot: string;
};

type Labels = Readonly<Record<string, string>>;
type EngineEvent = {
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Labels };
};

/** Sees every start and exit in order, so even a momentary excess of replicas is detected. */
export class EngineWatch implements Disposable {
  readonly #running = new Map<string, RunningContainer>();
  readonly #peaks = new Map<string, number>();
  readonly #sockets: ReadonlyMap<number, string>;
  readonly #streams = new Set<http.ClientRequest>();
  #broken: Error | undefined;
  #isClosed = false;

  private constructor(sockets: ReadonlyMap<number, string>) {
    this.#sockets = sockets;
  }

  /** @param sockets The engine sockets by host number. No task may be running yet. */
  static async start(sockets: ReadonlyMap<number, string>): Promise<EngineWatch> {
    const watch = new EngineWatch(sockets);
    await Promise.all([...sockets].map(([host, path]) => watch.#follow(host, path)));
    return watch;
  }

  /** Sorted independently of the container ids. Throws if an event stream has closed. */
  get running(): readonly RunningContainer[] {
    if (this.#broken !== undefined) throw this.#broken;
    const keyOf = ({ service, host, slot }: RunningContainer) => `${service} ${host} ${slot}`;
    return [...this.#running.values()].toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
  }

  /** The peak number of a service's containers running at once. */
  peakCount(service: string): number {
    return this.#peaks.get(service) ?? 0;
  }

  /** The ids that the engines list as running at this moment. */
  async listed(): Promise<ReadonlySet<string>> {
    const filters = JSON.stringify({ label: [containerLabels.taskId], status: ["running"] });
    const path = `/containers/json?filters=${encodeURIComponent(filters)}`;
    const lists = await Promise.all(
      [...this.#sockets.values()].map(async (socketPath) => {
        const response = await awaitResponse(http.get({ socketPath, path, agent: false }));
        const text = await Array.fromAsync(response.setEncoding("utf8"));
        return JSON.parse(text.join("")) as readonly { readonly Id: string }[];
      }),
    );
    return new Set(lists.flat().map(({ Id }) => Id));
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.destroy();
  }

  async #follow(host: number, socketPath: string): Promise<void> {
    const event = ["start", "die"];
    const filters = JSON.stringify({ type: ["container"], label: [containerLabels.taskId], event });
    const path = `/events?filters=${encodeURIComponent(filters)}`;
    const outgoing = http.get({ socketPath, path, agent: false });
    this.#streams.add(outgoing);
    const response = await awaitResponse(outgoing);
    outgoing.on("error", () => undefined);
    response.on("error", () => undefined);
    response.on("close", () => {
      if (this.#isClosed) return;
      this.#broken = new Error(`the event stream of host ${host} closed`);
    });
    createInterface({ input: response })
      .on("line", (line) => this.#record(host, JSON.parse(line)))
      .on("error", () => undefined);
  }

  #record(host: number, { Action, Actor }: EngineEvent): void {
    const { ID: id, Attributes: labels } = Actor;
    const service = labels[containerLabels.service] ?? "";
    if (Action === "start") {
      const slot = labels[containerLabels.slot] ?? "";
      this.#running.set(id, { id, host, service, slot });
      const count = [...this.#running.values()].filter((each) => each.service === service).length;
      this.#peaks.set(service, Math.max(count, this.peakCount(service)));
    } else {
      this.#running.delete(id);
    }
  }

  describe(): string {
    const list = this.running.map(({ service, host }) => `${service} on m${host}`);
    return `running: ${list.join(", ")}`;
  }
}

async function awaitResponse(outgoing: http.ClientRequest): Promise<http.IncomingMessage> {
  const { promise, resolve, reject } = Promise.withResolvers<http.IncomingMessage>();
  outgoing.once("response", resolve);
  outgoing.once("error", reject);
  return await promise;
}
