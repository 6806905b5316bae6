import { posix } from "node:path";
import { buffer } from "node:stream/consumers";
import { pathStatSchema } from "../../../api/contract/console/index.ts";
import type { TaskView } from "../../../api/contract/index.ts";
import { taskId } from "../../../lib/index.ts";
import type { Session } from "../../session/session.ts";
import { ByteConsole } from "../byte-console.ts";
import type { End } from "./landing.ts";

/** Reads and writes the files of a container on any node. */
export class TaskFiles {
  readonly task: TaskView;
  readonly #session: Session;
  readonly #container: string | undefined;

  constructor(session: Session, task: TaskView, container: string | undefined) {
    this.task = task;
    this.#session = session;
    this.#container = container;
  }

  /** Resolves a path and its file type. With `follows`, a link is resolved to its target. */
  async look(typed: string, { follows }: { readonly follows: boolean }): Promise<End> {
    const text = `${this.task.name}:${typed}`;
    const path = posix.resolve("/", typed);
    const facts = await this.#stat(path);
    if (!follows || facts?.target === undefined) return { text, path, kind: facts?.kind };
    return { text, path: facts.target, kind: (await this.#stat(facts.target))?.kind };
  }

  async *read(path: string): AsyncIterable<Uint8Array> {
    await using console = await this.#open("download", path);
    yield* console.output();
  }

  async write(folder: string, archive: AsyncIterable<Uint8Array>): Promise<void> {
    await using console = await this.#open("upload", folder);
    const ended = console.ended();
    // The engine may finish or fail before everything is sent.
    await Promise.race([ended, console.send(archive).then(() => ended)]);
  }

  async #stat(path: string) {
    await using console = await this.#open("stat", path);
    return pathStatSchema.parse(JSON.parse(String(await buffer(console.output()))));
  }

  #open(kind: "stat" | "download" | "upload", path: string): Promise<ByteConsole> {
    const { client, signal } = this.#session;
    const where = { taskId: taskId(this.task.id), container: this.#container, path };
    return ByteConsole.open(client, { kind, ...where, stdin: kind === "upload" }, { signal });
  }
}
