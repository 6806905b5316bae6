import { PassThrough } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient, ApiTransport } from "../../src/api/client/client.ts";
import type { EventView, LiveTask, WatchDocument } from "../../src/api/contract/index.ts";

/**
 * An API transport that follows a real snapshot with simulated watch changes. With 5,000 tasks, a
 * daemon would need 15 minutes to produce an hour's changes.
 */
export class SimulatedWatch implements ApiTransport {
  readonly #client: ApiClient;
  readonly #snapshot: WatchDocument;
  readonly #tasks: LiveTask[];
  readonly #events: EventView[];
  readonly #stream = new PassThrough();
  #seconds = 0;

  private constructor(client: ApiClient, snapshot: WatchDocument) {
    this.#client = client;
    this.#snapshot = snapshot;
    this.#tasks = [...(snapshot.tasks?.put ?? [])];
    this.#events = [...(snapshot.events?.put ?? [])];
    this.#emit(snapshot);
  }

  static async open(client: ApiClient, signal: AbortSignal): Promise<SimulatedWatch> {
    // The first reader's snapshot may arrive before the events are collected.
    for await (const { events } of client.stream("watch", { signal })) {
      if (!events?.put.length) continue;
      for await (const snapshot of client.stream("watch", { signal }))
        return new SimulatedWatch(client, snapshot);
    }
    throw new Error("The watch ended without a snapshot.");
  }

  async send(request: Parameters<ApiTransport["send"]>[0]) {
    if (request.path !== "/v1/watch") return await this.#client.transport.send(request);
    return { status: 200, bytes: this.#stream, lines: new PassThrough() };
  }

  /** Restarts a container and adds its event. Every tenth call replaces the task. */
  async simulateSecond(signal: AbortSignal): Promise<void> {
    this.#seconds += 1;
    const [old, oldest] = [this.#tasks.shift(), this.#events.shift()];
    if (old === undefined || oldest === undefined) throw new Error("The snapshot is empty.");
    const id = `simulated-${this.#seconds}`;
    const task = this.#seconds % 10 === 0 ? { ...old, id } : { ...old, restarts: old.restarts + 1 };
    const about = { object: `task/${old.namespace}/${old.name}`, reason: "Restarted", message: id };
    const event = { ...oldest, ...about, id, time: new Date().toISOString() };
    this.#tasks.push(task);
    this.#events.push(event);
    this.#emit({
      tasks: { put: [task], gone: task.id === old.id ? [] : [old.id] },
      events: { put: [event], gone: [oldest.id] },
    });
    await sleep(2, undefined, { signal });
  }

  /**
   * Sends a marker: the dashboard shows this node name once it has processed all earlier changes.
   */
  sendMarker(node: string): string {
    const { cluster } = this.#snapshot;
    this.#emit({ cluster: cluster && { ...cluster, node } });
    return node;
  }

  #emit(part: Partial<WatchDocument>): void {
    const document = {
      kind: "changes",
      index: "simulated",
      time: new Date().toISOString(),
      ...part,
    };
    this.#stream.write(`${JSON.stringify(document)}\n`);
  }
}
