// The proxy's control server: a private unix socket whose requests are handled in order.

import { statSync, unlinkSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { messageOf } from "../../../lib/index.ts";
import { isListening, listenPrivately } from "../../../lib/io/private-socket.ts";
import { ControlFrameReader, encodeControlFrame } from "../../control-frames.ts";
import {
  type ControlRequest,
  type ControlResponse,
  controlRequestSchema,
} from "../../control-protocol.ts";
import { ProxyError } from "../../errors.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";

/** Enough for a daemon, its replacement and diagnostic clients. */
const controlConnectionsMax = 8;

export type ControlHandler = (request: ControlRequest) => Promise<ControlResponse>;

type ControlSocketOptions = {
  readonly path: string;
  readonly handle: ControlHandler;
  /** Called with the number of attached daemons whenever it changes. */
  readonly onAttached: (count: number) => void;
};

export class ControlSocket implements AsyncDisposable {
  readonly #path: string;
  readonly #server: Server;
  readonly #connections = new Set<Socket>();
  #inode: number | undefined;

  /** @throws ProxyError `already_running` if another process listens on this socket. */
  static async open(options: ControlSocketOptions): Promise<ControlSocket> {
    if (await isListening(options.path)) {
      throw new ProxyError(
        "already_running",
        `Another proxy process serves ${options.path}. Stop it first, or use another directory.`,
      );
    }
    removeIfExists(options.path);
    const control = new ControlSocket(options);
    await listenPrivately(control.#server, options.path);
    control.#inode = readInode(options.path);
    return control;
  }

  private constructor({ path, handle, onAttached }: ControlSocketOptions) {
    this.#path = path;
    this.#server = createServer((socket) => {
      absorbErrors(socket);
      if (this.#connections.size >= controlConnectionsMax) {
        socket.destroy();
        return;
      }
      this.#connections.add(socket);
      onAttached(this.#connections.size);
      socket.once("close", () => {
        this.#connections.delete(socket);
        onAttached(this.#connections.size);
      });
      serve(socket, handle);
    });
  }

  /** Whether a daemon could still find this process. */
  isReachable(): boolean {
    return this.#server.listening && readInode(this.#path) === this.#inode;
  }

  /** Frees the path for another process. Existing connections stay open. */
  stopListening(): void {
    this.#server.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    // Closing unlinks the path, which may by now be another process's socket.
    if (this.isReachable()) this.#server.close(() => resolve());
    else resolve();
    this.#server.unref();
    for (const socket of this.#connections) socket.destroySoon();
    await promise;
  }
}

function serve(socket: Socket, handle: ControlHandler): void {
  const reader = new ControlFrameReader();
  let previous: Promise<void> = Promise.resolve();
  const respond = async (id: number, body: unknown) => {
    const request = controlRequestSchema.safeParse(body);
    const handling = request.success
      ? handle(request.data).catch((error: unknown) => refusal(messageOf(error)))
      : Promise.resolve(
          refusal(
            "The proxy does not support this control request. Restart the proxy to run the installed version.",
          ),
        );
    const sent = handling.then((result) => {
      if (!socket.destroyed) socket.write(encodeControlFrame({ id, body: result }));
    });
    // The long poll must not block the tables behind it.
    if (request.data?.kind !== "wanted") await sent;
  };
  socket.on("data", (chunk: Buffer) => {
    try {
      for (const { id, body } of reader.push(chunk)) {
        previous = previous.then(() => respond(id, body));
      }
    } catch {
      // The stream cannot be resynchronized after a malformed frame.
      socket.destroy();
    }
  });
}

function refusal(message: string): ControlResponse {
  return { kind: "refused", message };
}

function removeIfExists(path: string): void {
  if (readInode(path) !== undefined) unlinkSync(path);
}

function readInode(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.ino;
}
