import { posix } from "node:path";
import { buffer } from "node:stream/consumers";
import { pathStatSchema } from "../../../api/contract/exec/index.ts";
import type { TaskView } from "../../../api/contract/index.ts";
import { taskId } from "../../../lib/index.ts";
import type { Session } from "../../session/session.ts";
import { ExecByteStream } from "../byte-stream.ts";
import type { CopyEndpoint } from "./destination.ts";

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
  async resolve(typed: string, { follows }: { readonly follows: boolean }): Promise<CopyEndpoint> {
    const text = `${this.task.name}:${typed}`;
    const path = posix.resolve("/", typed);
    const stats = await this.#stat(path);
    if (!follows || stats?.target === undefined) return { text, path, kind: stats?.kind };
    return { text, path: stats.target, kind: (await this.#stat(stats.target))?.kind };
  }

  async *read(path: string): AsyncIterable<Uint8Array> {
    await using stream = await this.#open("download", path);
    yield* stream.output();
  }

  async write(folder: string, archive: AsyncIterable<Uint8Array>): Promise<void> {
    await using stream = await this.#open("upload", folder);
    const ended = stream.ended();
    // The engine may finish or fail before everything is sent.
    await Promise.race([ended, stream.send(archive).then(() => ended)]);
  }

  async #stat(path: string) {
    await using stream = await this.#open("stat", path);
    return pathStatSchema.parse(JSON.parse(String(await buffer(stream.output()))));
  }

  #open(kind: "stat" | "download" | "upload", path: string): Promise<ExecByteStream> {
    const { client, signal } = this.#session;
    const target = { taskId: taskId(this.task.id), container: this.#container, path };
    return ExecByteStream.open(client, { kind, ...target, stdin: kind === "upload" }, { signal });
  }
}
