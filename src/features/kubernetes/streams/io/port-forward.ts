// Serves `pods/portforward`. For each connection, the client opens an error stream and then a data
// stream with the same request id.

import { PassThrough } from "node:stream";
import { type ExecFrame, splitExecChunks } from "../../../../api/contract/exec/frames.ts";
import type { ExecChannel, ExecStream } from "../../../../api/contract/exec/link.ts";
import type { OpenExecSession } from "../../../../api/server/io/exec-endpoint.ts";
import { onAbort } from "../../../../lib/async.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { readPort } from "../../../../model/spec/scalars.ts";
import type { Operation } from "../../api/request.ts";
import { findContainer, upgradeForSession } from "../container.ts";
import { encodeData, encodePing, encodeReply, readSpdyFrames, type SpdyFrame } from "./spdy.ts";

const maxConnections = 256;

export async function servePortForward(
  operation: Operation,
  open: OpenExecSession,
): Promise<undefined> {
  const { task } = await findContainer(operation);
  const { caller } = operation;
  const stream = await upgradeForSession(operation, task, ["SPDY/3.1+portforward.k8s.io"]);
  const connect: Connect = (port, channel) =>
    open({ kind: "connect", taskId: task.id, stdin: true, port }, channel, caller);
  await forwardPorts(stream, connect, caller);
  return undefined;
}

type Connect = (port: number, channel: ExecChannel) => Promise<void>;

/** Runs until the client disconnects or breaks the protocol. */
export async function forwardPorts(
  stream: ExecStream,
  connect: Connect,
  options: Abortable,
): Promise<void> {
  const errorStreams = new Map<string, number>();
  const connections = new Map<number, Connection>();
  const abort = (cause: unknown) => {
    stream.abort(new Error(messageOf(cause)));
    for (const each of connections.values()) each.abort();
  };
  let lastId = 0;
  const accept = async ({ id, headers }: Extract<SpdyFrame, { kind: "open" }>) => {
    if (id <= lastId || errorStreams.size + connections.size > maxConnections)
      throw new Error(`Stream ${id} is out of order, or beyond the limit.`);
    await stream.send(encodeReply(id, lastId === 0), options);
    lastId = id;
    const requestId = headers.get("requestid") ?? "";
    if (headers.get("streamtype") === "error") return void errorStreams.set(requestId, id);
    const [errorId, port] = [errorStreams.get(requestId), readPort(headers.get("port") ?? "")];
    if (errorId === undefined || port === undefined)
      throw new Error(`Stream ${id} lacks a port or an error stream.`);
    errorStreams.delete(requestId);
    const connection = new Connection(stream, { dataId: id, errorId, ...options });
    connections.set(id, connection);
    connect(port, connection).then(() => connections.delete(id), abort);
  };
  using _stop = onAbort(options.signal, () => abort(options.signal.reason));
  try {
    for await (const frame of readSpdyFrames(stream.frames())) {
      if (frame.kind === "open") await accept(frame);
      else if (frame.kind === "data") await connections.get(frame.id)?.receive(frame);
      else if (frame.kind === "reset") connections.get(frame.id)?.abort();
      else await stream.send(encodePing(frame.id), options);
    }
    abort("The client disconnected.");
  } catch (error) {
    abort(error);
  }
}

type ConnectionOptions = Abortable & { readonly dataId: number; readonly errorId: number };

/** One forwarded connection, as the client's side of a native session. */
class Connection implements ExecChannel {
  readonly #stream: ExecStream;
  readonly #options: ConnectionOptions;
  readonly #input = new PassThrough({ objectMode: true });
  readonly #frames = this.#input[Symbol.asyncIterator]();
  /** Resumes a `receive` that waits for room. */
  #resume: () => void = () => undefined;
  #isConnected = false;
  #hasOutputEnded = false;
  #failure = "";

  constructor(stream: ExecStream, options: ConnectionOptions) {
    this.#stream = stream;
    this.#options = options;
    this.#input.on("drain", () => this.#resume()).on("close", () => this.#resume());
  }

  async receive({ bytes, isLast }: Extract<SpdyFrame, { kind: "data" }>): Promise<void> {
    const input = this.#input;
    if (input.destroyed) return;
    for (const chunk of splitExecChunks(bytes)) input.write({ kind: "input", bytes: chunk });
    if (isLast) input.write({ kind: "input_end" });
    if (!input.writableNeedDrain) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resume = resolve;
    await promise;
  }

  async next(): Promise<ExecFrame | undefined> {
    return (await this.#frames.next().catch(() => undefined))?.value;
  }

  async send(frame: ExecFrame, options: Abortable): Promise<void> {
    if (frame.kind === "output")
      await this.#stream.send(encodeData(this.#options.dataId, frame.bytes), options);
    else if (frame.kind === "output_end") await this.#endOutput();
    else if (frame.kind === "ready") this.#isConnected = true;
    // kubectl exits on any error, which a connection that was merely reset does not deserve.
    else if (frame.kind === "error" && !this.#isConnected && !this.#input.destroyed)
      this.#failure = frame.message;
  }

  async close(): Promise<void> {
    this.abort();
    await this.#stream.send(
      encodeData(this.#options.errorId, Buffer.from(this.#failure), true),
      this.#options,
    );
    await this.#endOutput();
  }

  abort(): void {
    this.#input.destroy();
  }

  async #endOutput(): Promise<void> {
    if (this.#hasOutputEnded) return;
    this.#hasOutputEnded = true;
    await this.#stream.send(encodeData(this.#options.dataId, Buffer.alloc(0), true), this.#options);
  }
}
