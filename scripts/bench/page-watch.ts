import { PassThrough } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient, ApiTransport } from "../../src/api/client/client.ts";
import type { EventView, LiveTask, WatchDocument } from "../../src/api/contract/index.ts";

/**
 * A daemon's API whose watch, after the daemon's own snapshot, is played: among 5,000 tasks a
 * daemon would take a quarter of an hour for the changes of a whole one.
 */
export class PlayedWatch implements ApiTransport {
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
    this.#tell(snapshot);
  }

  static async of(client: ApiClient, signal: AbortSignal): Promise<PlayedWatch> {
    // The first reader's snapshot may come before the events are gathered.
    for await (const { events } of client.stream("watch", { signal })) {
      if (!events?.put.length) continue;
      for await (const whole of client.stream("watch", { signal }))
        return new PlayedWatch(client, whole);
    }
    throw new Error("The watch has told nothing.");
  }

  async send(request: Parameters<ApiTransport["send"]>[0]) {
    if (request.path !== "/v1/watch") return await this.#client.transport.send(request);
    return { status: 200, bytes: this.#stream, lines: new PassThrough() };
  }

  /** A container starts again, with an event; each tenth time its task is replaced. */
  async playSecond(signal: AbortSignal): Promise<void> {
    this.#seconds += 1;
    const [old, oldest] = [this.#tasks.shift(), this.#events.shift()];
    if (old === undefined || oldest === undefined) throw new Error("The snapshot is empty.");
    const id = `played-${this.#seconds}`;
    const task = this.#seconds % 10 === 0 ? { ...old, id } : { ...old, restarts: old.restarts + 1 };
    const about = { object: `task/${old.namespace}/${old.name}`, reason: "Restarted", message: id };
    const event = { ...oldest, ...about, id, time: new Date().toISOString() };
    this.#tasks.push(task);
    this.#events.push(event);
    this.#tell({
      tasks: { put: [task], gone: task.id === old.id ? [] : [old.id] },
      events: { put: [event], gone: [oldest.id] },
    });
    await sleep(2, undefined, { signal });
  }

  /** A page shows this name once it has taken all before. */
  answerAs(node: string): string {
    const { cluster } = this.#snapshot;
    this.#tell({ cluster: cluster && { ...cluster, node } });
    return node;
  }

  #tell(part: Partial<WatchDocument>): void {
    const document = { kind: "changes", index: "played", time: new Date().toISOString(), ...part };
    this.#stream.write(`${JSON.stringify(document)}\n`);
  }
}
