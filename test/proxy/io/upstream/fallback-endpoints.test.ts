import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../../src/lib/index.ts";
import { encodePreamble } from "../../../../src/proxy/tunnel-preamble.ts";
import {
  authority,
  freePort,
  local,
  published,
  remote,
  sendRequest,
  startBackend,
  startProxyHarness,
  tlsExchange,
  tunnelTarget,
  until,
  web,
} from "../../fixtures/harness.ts";

const member = { ALPNProtocols: ["skein-data/3"], ...(await authority.issue(nodeId("n2"))) };

t.test("a proxy with a stale table reaches the current replicas", async (t) => {
  const [n1, n2, n3] = [
    await startProxyHarness(t, "n1"),
    await startProxyHarness(t, "n2"),
    await startProxyHarness(t, "n3"),
  ];
  const replica = await startBackend(t, "new");
  const port = await freePort();
  const [edge1, edge3] = [n1.configuration.edgePort, n3.configuration.edgePort];
  const old = [remote("old1", "n1", edge1), remote("old3", "n3", edge3)];
  await n2.route({ publishedPorts: [published(port, old)] });
  // After the update there is one replica, which two nodes know about.
  await n1.route({
    publishedPorts: [published(await freePort(), [local("new", replica.port)])],
    local: [tunnelTarget("new", replica.port)],
  });
  await n3.route({ publishedPorts: [published(await freePort(), [remote("new", "n1", edge1)])] });
  for (let i = 0; i < 6; i += 1) {
    const response = await sendRequest(port, { method: "POST", body: "x" });
    t.equal(response.body.toString(), "new");
  }
  t.equal(n2.engine.stats().retries, 0, "each remote node finds a fallback");
  t.ok(n1.engine.inUse(taskId("new")) > 0, "the fallback counts as in use");
  await n2.route({ publishedPorts: [published(port, [])] });
  await until(() => n1.engine.inUse(taskId("new")) === 0, "the tunnels close on every hop");
});

t.test("a tunnel to an ended task gets no fallback", async (t) => {
  const [n1, n3] = [await startProxyHarness(t, "n1"), await startProxyHarness(t, "n3")];
  const replica = await startBackend(t, "new");
  const edgePort = n1.configuration.edgePort;
  const requested = { taskId: taskId("old"), target: 80, service: web };
  const openTunnel = (preamble: Parameters<typeof encodePreamble>[0]) =>
    tlsExchange(edgePort, encodePreamble(preamble), member);

  const isElsewhere = [remote("new", "n3", n3.configuration.edgePort)];
  const isBack = [remote("new", "n1", edgePort)];
  await n1.route({ publishedPorts: [published(await freePort(), isElsewhere)] });
  await n3.route({ publishedPorts: [published(await freePort(), isBack)] });
  t.equal(await openTunnel(requested), "\x01", "if two nodes each route to the other");

  await n1.route({ local: [tunnelTarget("new", replica.port)] });
  t.equal(await openTunnel(requested), "\x01", "if the service is not published");

  const publishedPorts = [published(await freePort(), [local("new", replica.port)])];
  await n1.route({ publishedPorts, local: [tunnelTarget("new", replica.port)] });
  t.equal(
    await openTunnel({ ...requested, service: undefined }),
    "\x01",
    "if the preamble has no service",
  );
  t.equal(await openTunnel({ ...requested, target: 81 }), "\x01", "for another port");
  const other = serviceKey("shop", "other");
  t.equal(await openTunnel({ ...requested, service: other }), "\x01", "from another service");
  t.equal(replica.seen.connections, 0);
});

t.test("a failing replica that is still routed gets no fallback", async (t) => {
  const harness = await startProxyHarness(t, "n1");
  const [good, closed] = [await startBackend(t, "good"), await freePort()];
  const endpoints = [local("a", closed), local("b", good.port)];
  await harness.route({
    publishedPorts: [published(await freePort(), endpoints)],
    local: [tunnelTarget("a", closed), tunnelTarget("b", good.port)],
  });
  const preamble = encodePreamble({ taskId: taskId("a"), target: 80, service: web });
  t.equal(await tlsExchange(harness.configuration.edgePort, preamble, member), "\x02");
});
