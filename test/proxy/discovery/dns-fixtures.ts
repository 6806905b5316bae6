import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, isIPv6 } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import packet, { type Answer, type DecodedPacket, type Packet, type RecordType } from "dns-packet";
import type { Test } from "tap";
import {
  DnsServer,
  type DnsServerOptions,
} from "../../../src/proxy/discovery/io/dns/dns-server.ts";

export type Reply = DecodedPacket & { readonly rcode: string; readonly size: number };

export function query(name: string, type: RecordType = "A", more: Packet = {}): Packet {
  return { id: 7, flags: packet.RECURSION_DESIRED, questions: [{ name, type }], ...more };
}

export function edns(udpPayloadSize: number, more: object = {}): Packet {
  return { additionals: [{ type: "OPT", name: ".", udpPayloadSize, ...more } as Answer] };
}

export function dataOf({ answers = [] }: Packet): readonly unknown[] {
  return answers.map((answer) => ("data" in answer ? answer.data : undefined));
}

export function addresses(count: number): readonly string[] {
  return Array.from({ length: count }, (_, at) => `192.0.2.${at + 1}`);
}

function decode(bytes: Buffer): Reply {
  return { ...packet.decode(bytes), size: bytes.length } as Reply;
}

/** Binds the same port for UDP and TCP. */
async function listen(t: Test, host: string, requestedPort = 0) {
  for (;;) {
    const tcp = createServer({ pauseOnConnect: true, allowHalfOpen: true }).listen(
      requestedPort,
      host,
    );
    const udp = createSocket(isIPv6(host) ? "udp6" : "udp4");
    t.teardown(() => void [tcp.close(), udp.close()]);
    await once(tcp, "listening");
    const { port } = tcp.address() as AddressInfo;
    const isFree = await once(udp.bind(port, host), "listening").catch(() => false);
    if (isFree) return { tcp, udp, port };
  }
}

/** Starts a DNS server that uses only the test's upstreams, and returns query helpers. */
export async function serve(
  t: Test,
  options: Pick<DnsServerOptions, "resolve"> & Partial<DnsServerOptions>,
) {
  const { tcp, udp, port } = await listen(t, "127.0.0.1");
  const server = new DnsServer({
    isOwn: () => options.upstreamPort === undefined,
    resolvConf: join(t.testdirName, "absent"),
    ...options,
  });
  t.teardown(() => server[Symbol.dispose]());
  udp.on("message", (message, from) => server.serveDatagram(udp, message, from));
  tcp.on("connection", (socket) => server.serveStream(socket));

  /** Sends all messages and returns the first reply. */
  async function askFrom(source: string, ...messages: readonly (Packet | Buffer)[]) {
    await using socket = createSocket("udp4").bind(0, source);
    for (const each of messages)
      socket.send(Buffer.isBuffer(each) ? each : packet.encode(each), port, "127.0.0.1");
    return decode((await once(socket, "message"))[0]);
  }

  const open = (localAddress = "127.0.0.1") => connect({ host: "127.0.0.1", port, localAddress });

  /** Sends all queries, half-closes and returns all replies. */
  async function askByTcp(...queries: readonly Packet[]) {
    let rest = await buffer(
      open().end(Buffer.concat(queries.map((each) => packet.streamEncode(each)))),
    );
    const replies: Reply[] = [];
    for (; rest.length > 0; rest = rest.subarray(2 + rest.readUInt16BE())) {
      replies.push(decode(rest.subarray(2, 2 + rest.readUInt16BE())));
    }
    return replies;
  }

  return { server, port, open, askFrom, ask: askFrom.bind(null, "127.0.0.1"), askByTcp };
}

export type Behaviour = (
  request: Packet,
  transport: "udp" | "tcp",
) => readonly Packet[] | Promise<readonly Packet[]>;

/** Starts a fake upstream. Its replies are merged into an empty response. */
export async function upstream(t: Test, behave: Behaviour, host = "127.0.53.1", requestedPort = 0) {
  const { tcp, udp, port } = await listen(t, host, requestedPort);
  const received: (Packet & { readonly port: number })[] = [];
  const replies = async (request: Packet, transport: "udp" | "tcp") =>
    (await behave(request, transport)).map(
      (reply): Packet => ({ ...request, type: "response", ...reply }),
    );
  udp.on("message", async (message, from) => {
    const request = packet.decode(message);
    received.push({ ...request, port: from.port });
    for (const reply of await replies(request, "udp"))
      udp.send(packet.encode(reply), from.port, from.address);
  });
  tcp.on("connection", (socket) => {
    socket.resume().once("data", async (message: Buffer) => {
      const all = await replies(packet.decode(message.subarray(2)), "tcp");
      socket.end(Buffer.concat(all.map((reply) => packet.streamEncode(reply))));
    });
  });
  return { host, port, received };
}

export function records(...all: readonly string[]): Packet {
  return { answers: all.map((data) => ({ type: "A", name: "far.test", ttl: 300, data })) };
}
