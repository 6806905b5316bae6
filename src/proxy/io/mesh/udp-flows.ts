// Carries UDP flows to local tasks and over mesh links.

import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { isIPv6 } from "node:net";
import type { TaskDestination } from "../../discovery/index.ts";
import type { Flow, FlowListener } from "../../discovery/io/mesh-transport.ts";
import { frameKinds, type MeshFrame } from "../../mesh-frames.ts";
import { queuedDatagramsMax } from "../limits.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import type { MeshLink, MeshStream } from "./link.ts";

/** Opens a UDP socket that is connected to one local task. */
export async function connectUdp({
  address,
  port,
  from,
}: TaskDestination): Promise<Socket | undefined> {
  const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
  absorbErrors(socket);
  try {
    if (from !== undefined) await Promise.all([once(socket, "listening"), socket.bind(0, from)]);
    const connected = once(socket, "connect");
    socket.connect(port, address);
    await connected;
    return socket;
  } catch {
    socket.close();
    return undefined;
  }
}

/** Wraps a connected socket as a flow, which closes if the kernel reports the port unreachable. */
export function createSocketFlow(socket: Socket, listener: FlowListener): Flow {
  let isOpen = true;
  const close = () => {
    if (!isOpen) return;
    isOpen = false;
    socket.close(listener.onClose);
  };
  socket.on("message", (datagram) => listener.onDatagram(datagram));
  socket.on("error", close);
  const send = (datagram: Uint8Array) => {
    if (isOpen && socket.getSendQueueCount() < queuedDatagramsMax) socket.send(datagram);
  };
  return { send, close };
}

/** A flow over a link, with one datagram per frame. It drops instead of using flow control. */
export class FlowStream implements MeshStream, Flow {
  readonly #link: MeshLink;
  readonly #id: number;
  readonly #listener: FlowListener;
  #isOpen = true;

  constructor(link: MeshLink, id: number, listener: FlowListener) {
    this.#link = link;
    this.#id = id;
    this.#listener = listener;
  }

  send(datagram: Uint8Array): void {
    if (this.#isOpen && !this.#link.isCongested)
      this.#link.send(frameKinds.data, this.#id, datagram);
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#link.detach(this.#id, frameKinds.reset);
    // Deferred, so that the opener has the flow before it is reported closed.
    setImmediate(this.#listener.onClose);
  }

  onFrame({ kind, payload }: MeshFrame): boolean {
    if (kind !== frameKinds.data) return false;
    this.#listener.onDatagram(Buffer.from(payload));
    return true;
  }

  onReset(): void {
    this.close();
  }
}
