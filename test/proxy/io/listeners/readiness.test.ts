import { once } from "node:events";
import { Agent } from "node:http";
import { connect, createServer } from "node:net";
import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import { noObservations } from "../../../../src/model/state/index.ts";
import { writeProxyHeader } from "../../../../src/proxy/http/proxy-header.ts";
import { planRoutes, type RoutingInputs } from "../../../../src/proxy/index.ts";
import { unclassifiedMax } from "../../../../src/proxy/io/limits.ts";
import {
  ImpairmentMonitor,
  unattendedLimitMs,
} from "../../../../src/proxy/io/listeners/impairment.ts";
import { parseReadinessRequest } from "../../../../src/proxy/readiness.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import { stateAfter } from "../../../model/state/states.ts";
import {
  backend,
  exchangeRaw,
  freePort,
  local,
  plan,
  published,
  sendRequest,
  startBackend,
  startProxyHarness,
} from "../../fixtures/harness.ts";
import { http2Request, openSession } from "../../fixtures/http2.ts";

const check = "GET /ready HTTP/1.1\r\n\r\n";

t.test(
  "the cluster port reports the readiness of the table, without a daemon or Host",
  async (t) => {
    const { configuration, route } = await startProxyHarness(t);
    const send = (text: string) => exchangeRaw(configuration.edgePort, text);
    t.match(await send(check), /^HTTP\/1.1 503 .*\nstarting\n$/s);
    await route({});
    t.match(await send(check), /^HTTP\/1.1 200 .*\nready\n$/s);
    t.match(await send("HEAD /ready?from=lb HTTP/1.0\r\n\r\n"), /^HTTP\/1.1 200 .*\r\n\r\n$/s);
    t.match(await send("GET /readyz HTTP/1.0\r\n\r\n"), /^HTTP\/1.1 400 /);
    await route({ unready: "drained" });
    t.match(await send(check), /^HTTP\/1.1 503 .*\ndrained\n$/s);
  },
);

t.test("a check may follow a PROXY header, and arrive in pieces of bounded length", async (t) => {
  const peer = { address: "192.0.2.1", port: 1 };
  for (const version of ["v1", "v2"] as const) {
    const header = writeProxyHeader(version, { source: peer, destination: peer });
    const bytes = Buffer.concat([header, Buffer.from("OPTIONS /ready HTTP/1.0\r\n")]);
    const kinds = [...bytes.keys()].map(
      (end) => parseReadinessRequest(bytes.subarray(0, end)).kind,
    );
    t.same([...new Set(kinds)], ["incomplete"]);
    t.has(parseReadinessRequest(bytes), { kind: "check" });
  }
  t.has(parseReadinessRequest(Buffer.from(`GET /ready?${"x".repeat(2_000)}`)), { kind: "other" });
});

t.test(
  "a check from this host is answered while other clients fill the port's limit",
  async (t) => {
    const { configuration, route } = await startProxyHarness(t);
    await route({});
    const port = configuration.edgePort;
    const silent = Array.from({ length: unclassifiedMax }, (_, index) =>
      connect({ host: "127.0.0.1", port, localAddress: `127.0.0.${2 + (index % 16)}` }),
    );
    await Promise.all(silent.map((socket) => once(socket, "connect")));
    t.match(await exchangeRaw(port, check), /^HTTP\/1.1 200 /);
    for (const socket of silent) socket.destroy();
  },
);

t.test("during a shutdown, requests are served and their connections are closed", async (t) => {
  const { configuration, engine, route } = await startProxyHarness(t);
  const replica = await startBackend(t, "a");
  const hostRoutes = [{ host: "a.test", path: "/", backend: backend(local("a", replica.port)) }];
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const request = () =>
    sendRequest(configuration.httpPort, { host: "a.test", path: "/ready", agent });
  await route({ hostRoutes });
  t.not((await request()).headers["connection"], "close");
  const session = await openSession(t, configuration.httpPort, "http");
  await http2Request(session);
  await route({ hostRoutes, unready: "shutting-down" });
  t.has(await request(), { status: 200, headers: { connection: "close" } });
  const goaway = once(session, "goaway");
  engine.sweep();
  const [errorCode] = await goaway;
  t.equal(errorCode, 0);
  await route({ hostRoutes });
  t.not((await request()).headers["connection"], "close", "until it is cancelled");
});

t.test("a proxy that has lost its daemon is unready only while a peer is healthy", async (t) => {
  const peer = await startProxyHarness(t);
  await peer.route({});
  peer.engine.sweep();
  using monitor = new ImpairmentMonitor({
    isDaemonAttached: () => false,
    isIngressPortClosed: () => false,
    peers: () => [{ host: "127.0.0.1", port: peer.configuration.edgePort }],
  });
  const checkAt = async (nowMs: number) => {
    await monitor.sweep(nowMs);
    return monitor.check(false);
  };
  t.equal(await checkAt(0), undefined);
  t.equal(await checkAt(unattendedLimitMs - 1), undefined, "a restart changes nothing");
  t.equal(await checkAt(unattendedLimitMs), "no-daemon");
  await peer.route({ unready: "shutting-down" });
  t.equal(await checkAt(unattendedLimitMs + 1), undefined);
  t.equal(monitor.check(true), "no-daemon", "its peers still see the fault");
});

t.test("a proxy whose HTTP port is taken leaves the traffic to a healthy peer", async (t) => {
  const peer = await startProxyHarness(t, "n2");
  await peer.route({});
  const { configuration, engine, route } = await startProxyHarness(t);
  await using other = createServer().listen(configuration.httpPort, "127.0.0.1");
  await once(other, "listening");
  const hostRoutes = [{ host: "a.test", path: "/", backend: backend() }];
  const send = (text: string) => {
    engine.sweep();
    return exchangeRaw(configuration.edgePort, text);
  };
  await route({ hostRoutes });
  t.match(await send("GET /ready?strict HTTP/1.0\r\n\r\n"), /\nport-closed\n$/);
  t.match(await send(check), /\nready\n$/, "without a peer, it serves what it can");
  const readinessPeers = [{ host: "127.0.0.1", port: peer.configuration.edgePort }];
  await route({ hostRoutes, readinessPeers });
  let response = await send(check);
  while (response.endsWith("\nready\n")) response = await send(check);
  t.match(response, /^HTTP\/1.1 503 .*\nport-closed\n$/s);
});

t.test("a proxy with one listen address also serves the public one", async (t) => {
  const { route } = await startProxyHarness(t);
  const replica = await startBackend(t, "a");
  const port = await freePort();
  const publishedPorts = [published(port, [local("a", replica.port)])];
  const publicAddress = "127.0.0.100";
  const request = () => exchangeRaw(port, "GET / HTTP/1.0\r\nHost: a\r\n\r\n", publicAddress);
  await route({ publishedPorts, publicAddress });
  t.match(await request(), /^HTTP\/1.1 200 /);
  await route({ publishedPorts });
  t.equal(await request(), "");
});

t.test("a node is not ready while it catches up after a boot, is drained or stops", async (t) => {
  const self = nodeId("n1");
  const unready = (inputs: Partial<RoutingInputs>) =>
    planRoutes({ self, state: stateAfter(), observations: noObservations, ...inputs }).unready;
  t.equal(unready({}), undefined);
  t.equal(unready({ isCatchingUp: true }), "starting");
  t.equal(unready({ isCatchingUp: true, previous: indexTable(plan()) }), undefined, "a restart");
  t.equal(unready({ isShuttingDown: true }), "shutting-down");
  const state = stateAfter({ kind: "set_eligibility", nodeId: self, eligibility: "drain" });
  t.equal(unready({ state }), "drained");
});
