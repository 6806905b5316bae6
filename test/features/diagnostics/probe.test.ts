import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { decode, encode } from "dns-packet";
import t, { type Test } from "tap";
import {
  type ConnectionProbe,
  probeFrom,
} from "../../../src/features/diagnostics/network/io/probe.ts";
import { listensOnLoopback } from "../../../src/features/exec/io/loopback-listener.ts";

const host = "127.0.0.1";
const { signal } = new AbortController();

async function listen(t: Test, onConnection: (socket: Socket) => void, at = host): Promise<number> {
  const server = createServer((socket) =>
    onConnection(socket.on("error", () => undefined).resume()),
  );
  await once(server.listen(0, at), "listening");
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}

t.test(
  "a probe resolves, connects, and distinguishes a reset from a lasting connection",
  async (t) => {
    const dnsServer = createSocket("udp4", (message, { port }) => {
      if (message.length === 1) return dnsServer.send(message, port, host);
      const { id, questions = [] } = decode(message);
      const answers = questions
        .filter(({ name }) => name === "db.asker")
        .map(({ name }) => ({ type: "A", name, data: host }) as const);
      dnsServer.send(encode({ type: "response", id, questions, answers }), port, host);
    });
    await once(dnsServer.bind(0, host), "listening");
    t.teardown(() => dnsServer.close());
    const { port } = dnsServer.address();
    const defaults = {
      host: "db",
      searchDomain: "asker",
      resolver: `${host}:${port}`,
      timeoutMs: 20_000,
      holdMs: 20_000,
    };
    const runProbe = async (probe: Partial<ConnectionProbe>) =>
      (await probeFrom(undefined, { ...defaults, protocol: "tcp", ...probe }, signal)).outcome;
    t.equal(await runProbe({ host: "other" }), "no_name");
    t.equal(await runProbe({ port: await listen(t, () => undefined), holdMs: 1 }), "accepted");
    t.equal(
      await runProbe({ port: await listen(t, (socket) => socket.resetAndDestroy()) }),
      "reset",
    );
    t.equal(await runProbe({ port, protocol: "udp" }), "answered");
  },
);

const skip = process.platform !== "linux" && "needs /proc";
t.test(
  "listensOnLoopback distinguishes a loopback listener from a wildcard one",
  { skip },
  async (t) => {
    const isFound = async (at: string) =>
      listensOnLoopback(process.pid, "tcp", await listen(t, () => undefined, at));
    t.ok(await isFound(host));
    t.notOk(await isFound("0.0.0.0"));
  },
);
