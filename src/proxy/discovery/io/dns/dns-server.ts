// The cluster DNS server, over UDP and TCP.

import type { Socket as DatagramSocket, RemoteInfo } from "node:dgram";
import type { Socket } from "node:net";
import { longestTimerMs } from "../../../../lib/io/system.ts";
import { frameDnsMessage, readDnsFrames } from "./dns-message.ts";
import { DnsQuota } from "./dns-quota.ts";
import { DnsResponder, type ResponderSettings } from "./dns-responder.ts";

const defaultSettings = {
  resolvConf: "/etc/resolv.conf",
  upstreamPort: 53,
  retryMs: 1000,
  // Clients wait for five seconds.
  timeoutMs: 4000,
  questions: { perSource: 256, total: 1024 },
  connections: { perSource: 64, total: 256 },
  /** Idle timeout after a connection's last complete query. Longer than any answer takes. */
  idleMs: 10_000,
};

/** Maximum unanswered queries per connection. */
const pipelinedMax = 16;
const unsentDatagramsMax = 1024;

export type DnsServerOptions = Pick<ResponderSettings, "resolve" | "isOwn"> &
  Partial<typeof defaultSettings>;

/** Serves DNS on sockets that the caller has opened. */
export class DnsServer implements Disposable {
  readonly #responder: DnsResponder;
  readonly #connections: DnsQuota;
  readonly #idleMs: number;
  readonly #sockets = new Set<Socket>();
  #isDisposed = false;

  constructor(options: DnsServerOptions) {
    const settings = { ...defaultSettings, ...options };
    this.#responder = new DnsResponder(settings);
    this.#connections = new DnsQuota(settings.connections);
    this.#idleMs = settings.idleMs;
  }

  serveDatagram(socket: DatagramSocket, message: Buffer, from: RemoteInfo): void {
    this.#responder
      .respond(message, from.address, "udp")
      .then((answer) => {
        if (answer === undefined || this.#isDisposed) return;
        if (socket.getSendQueueCount() >= unsentDatagramsMax) return;
        socket.send(answer, from.port, from.address, () => undefined);
      })
      // The socket was closed meanwhile.
      .catch(() => undefined);
  }

  /** Takes over a connection, which may be paused and must allow half-open. */
  serveStream(socket: Socket): void {
    socket.on("error", () => undefined);
    const source = socket.remoteAddress ?? "";
    const permit =
      this.#isDisposed || socket.destroyed ? undefined : this.#connections.take(source);
    if (permit === undefined) {
      socket.destroy();
      return;
    }
    const idle = setTimeout(() => socket.destroy(), Math.min(this.#idleMs, longestTimerMs));
    this.#sockets.add(socket);
    socket.setNoDelay().once("close", () => {
      clearTimeout(idle);
      this.#sockets.delete(socket);
      permit[Symbol.dispose]();
    });
    this.#serveQueries(socket, source, idle).catch(() => socket.destroy());
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#responder[Symbol.dispose]();
    for (const socket of this.#sockets) socket.destroy();
  }

  /**
   * Sends answers as they become ready (RFC 7766). Stops reading from a client that does not read.
   */
  async #serveQueries(socket: Socket, source: string, idle: NodeJS.Timeout): Promise<void> {
    const open = new Set<Promise<unknown>>();
    for await (const message of readDnsFrames(socket.iterator({ destroyOnReturn: false }))) {
      if (socket.destroyed) return;
      idle.refresh();
      const sent: Promise<unknown> = this.#reply(socket, message, source).then(() =>
        open.delete(sent),
      );
      open.add(sent);
      if (open.size >= pipelinedMax) await Promise.race(open);
    }
    await Promise.all(open);
    socket.end();
  }

  async #reply(socket: Socket, message: Buffer, source: string): Promise<void> {
    const answer = await this.#responder.respond(message, source, "tcp");
    if (answer === undefined) {
      socket.destroy();
      return;
    }
    // Yield to the event loop, so that a query flood cannot starve other traffic.
    await new Promise((resolve) =>
      socket.write(frameDnsMessage(answer), () => setImmediate(resolve)),
    );
  }
}
