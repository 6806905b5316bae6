import { once } from "node:events";
import { connect } from "node:net";
import { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import t from "tap";
import { nodeId, randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { planPublishedRanges } from "../../../../src/proxy/discovery/published-ranges.ts";
import { parseClientHello } from "../../../../src/proxy/http/client-hello.ts";
import { planRoutes } from "../../../../src/proxy/index.ts";
import { web } from "../../../compose/parse.ts";
import { put, stateAfter } from "../../../model/state/states.ts";
import {
  backend,
  freePort,
  local,
  published,
  startBackend,
  startProxyHarness,
} from "../../fixtures/harness.ts";

/** Returns the response body or the error code. */
async function get(address: string, port: number, host = "other.test"): Promise<string> {
  const socket = connect(port, address);
  socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`);
  return await text(socket).then(
    (response) => response.split("\r\n\r\n")[1],
    ({ code }) => code,
  );
}

const replica = async (name: string) => local(name, (await startBackend(t, name)).port);
const [a, b] = [await replica("a"), await replica("b")];

t.test("a port that changes from all addresses to two is served only on those", async (t) => {
  const harness = await startProxyHarness(t, "n1", { isEverywhere: true });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [a])] });
  t.equal(await get("127.0.0.3", port), "a");
  const ports = Object.entries({ "127.0.0.1": a, "127.0.0.2": b, "2001:db8::1": b });
  await harness.route({
    narrowPorts: ports.map(([address, to]) => ({ ...published(port, [to]), address })),
  });
  t.equal(await get("127.0.0.1", port), "a");
  t.equal(await get("127.0.0.2", port), "b");
  t.equal(await get("127.0.0.3", port), "ECONNREFUSED");
  t.strictSame(harness.engine.problems, [], "another host's address is not a problem");
});

t.test("a service on the HTTP port gets the requests that match no ingress host", async (t) => {
  const harness = await startProxyHarness(t, "n1", { isEverywhere: true });
  const { httpPort: port } = harness.configuration;
  const hostRoutes = [{ host: "a.test", path: "/", backend: backend(a) }];
  for (const protocol of ["auto", "http", "tcp"] as const) {
    await harness.route({ hostRoutes, publishedPorts: [published(port, [b], protocol)] });
    t.equal(await get("127.0.0.1", port, "a.test"), "a");
    t.equal(await get("127.0.0.1", port), "b");
  }
  await harness.route({
    hostRoutes,
    narrowPorts: [{ ...published(port, [b]), address: "127.0.0.2" }],
  });
  t.equal(await get("127.0.0.2", port), "b");
  t.match(await get("127.0.0.1", port), "No route matches");
  t.strictSame(harness.engine.problems, []);
});

t.test("address-specific ports are not planned as ports of all addresses", async (t) => {
  const { ports } = web('ports: ["127.0.0.1:53:53", "127.0.0.1:53:53/udp"]');
  const observations = { members: new Map(), reports: new Map() };
  const state = stateAfter(put({ ports }));
  const routes = planRoutes({ state, observations, self: nodeId("n1") });
  t.strictSame(routes.publishedPorts, []);
  const ranges = [...state.services.keys()].map((key) => planPublishedRanges(state, key));
  t.strictSame(ranges.flatMap(Object.keys), ["openings"]);
});

t.test(
  "parseClientHello handles any record split, and never throws on corrupt input",
  async (t) => {
    const socket = new Duplex({
      read: () => undefined,
      write: (chunk) => void socket.emit("sent", chunk),
    });
    const sent = once(socket, "sent");
    const client = connectTls({ socket, servername: "a.test", ALPNProtocols: ["h2", "x"] });
    const hello: Buffer = (await sent)[0].subarray(5);
    client.destroy();
    const record = (part: Buffer) =>
      Buffer.concat([Buffer.of(0x16, 3, 1, part.length >> 8, part.length), part]);
    const random = seededRandom(1);
    const seen = new Set<string>();
    for (let cut = 1; cut < hello.length; cut += 1) {
      const bytes = Buffer.concat([hello.subarray(0, cut), hello.subarray(cut)].map(record));
      seen.add(JSON.stringify(parseClientHello(bytes)));
      seen.add(parseClientHello(bytes.subarray(0, randomBelow(random, bytes.length))).kind);
      bytes[randomBelow(random, 250)] = randomBelow(random, 256);
      parseClientHello(bytes);
    }
    t.strictSame(
      [...seen],
      ['{"kind":"read","hello":{"serverName":"a.test","protocol":"h2"}}', "incomplete"],
    );
  },
);
