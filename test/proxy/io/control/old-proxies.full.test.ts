import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { mock } from "node:test";
import t, { type Test } from "tap";
import { root } from "../../../../scripts/run.ts";
import { upgradeProxy } from "../../../../src/features/upgrade/io/upgrade-proxy.ts";
import { nodeId, silentLogger, taskId, whenCell } from "../../../../src/lib/index.ts";
import { readProcessIdentity } from "../../../../src/lib/io/process-identity.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { oldProxiesMax } from "../../../../src/model/state/old-proxies.ts";
import type { NodeContext } from "../../../../src/node/context.ts";
import type { RoutePlan } from "../../../../src/proxy/index.ts";
import { ControlConnection } from "../../../../src/proxy/io/control/control-connection.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { drainTimeoutMs } from "../../../../src/proxy/io/limits.ts";
import { absorbErrors } from "../../../../src/proxy/io/sockets/connect-tcp.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import { matchWhole } from "../../../match-whole.ts";
import { checkOutRelease, releases } from "../../../released/release.ts";
import {
  configuration,
  freePort,
  local,
  plan,
  published,
  remote,
  shortDirectory,
  startProxyHarness,
  tunnelTarget,
  until,
} from "../../fixtures/harness.ts";
import { echo, startEcho } from "../../fixtures/mesh-pair.ts";

const options = { signal: AbortSignal.timeout(300_000) };
const proxyMain = join(import.meta.dirname, "../../fixtures/proxy-main.ts");
const daemonMain = join(root, "src/main.mjs");

/** Starts the proxy process of n1, which publishes an echo server and offers it to other nodes. */
async function startNode(t: Test, firstMain = proxyMain) {
  const socketPath = join(shortDirectory(t), "proxy.sock");
  const command = [process.execPath, proxyMain, socketPath];
  const settings = await configuration("n1");
  const attach = (main = proxyMain) =>
    startProxyClient({
      socketPath,
      command: [process.execPath, main, socketPath],
      configuration: settings,
      plansHotRestart: true,
      logger: silentLogger,
      clock,
    });
  const [echoPort, port] = [await startEcho(t), await freePort()];
  const node = {
    proxy: await attach(firstMain),
    port,
    edgePort: settings.edgePort,
    async route(overrides: Partial<RoutePlan> = {}) {
      const publishedPorts = [published(port, [local("a", echoPort)], "tcp")];
      const routes = plan({ publishedPorts, local: [tunnelTarget("a", echoPort)], ...overrides });
      await node.proxy.setTable(indexTable(routes), options);
    },
    /** Returns the pid of the replaced proxy. */
    async hotRestart() {
      const pid = node.proxy.pid.get();
      using control = await ControlConnection.open(socketPath);
      await control.request({ kind: "handOver", command }, options);
      await whenCell(node.proxy.pid, (now) => now !== pid, options);
      return pid;
    },
    async restartDaemon(main?: string) {
      await node.proxy.detach();
      node.proxy = await attach(main);
    },
    /** What a daemon that runs `daemonMain` does after its start. */
    upgradeProxy() {
      const paths = { proxySocket: socketPath };
      const context = { ...options, mainPath: daemonMain, paths, proxy: node.proxy, settings: {} };
      return upgradeProxy(context as NodeContext);
    },
    listPids: async () => (await node.proxy.listOldProxies(options)).map(({ pid }) => pid),
  };
  t.teardown(() => node.proxy.stop());
  await node.route();
  return node;
}

async function openConnection(t: Test, port: number): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port });
  absorbErrors(socket);
  t.teardown(() => socket.destroy());
  await echo(socket, "hello");
  return socket;
}

const closed = (socket: Socket) => until(() => socket.destroyed, "the connection closes");
const exited = (pid: number) =>
  until(() => readProcessIdentity(pid) === undefined, `proxy ${pid} exits`);

t.test("old proxies outlive later restarts, and each ends with its connections", async (t) => {
  const node = await startNode(t);
  const first = await openConnection(t, node.port);
  const firstPid = await node.hotRestart();
  const second = await openConnection(t, node.port);
  const secondPid = await node.hotRestart();

  await node.restartDaemon();
  await node.route();
  const crashed = node.proxy.pid.get();
  process.kill(crashed, "SIGKILL");
  await whenCell(node.proxy.pid, (pid) => pid !== crashed, options);

  t.strictSame(await node.listPids(), [firstPid, secondPid]);
  t.equal(await echo(first, "one"), "one");
  t.equal(await echo(second, "two"), "two");
  const inUse = await node.proxy.inUse([taskId("a")], options);
  t.equal(inUse.get(taskId("a")), 2, "the task's drain would wait for both");
  await until(async () => {
    const proxies = await node.proxy.listOldProxies(options);
    return proxies.every(({ connections }) => connections === 1);
  }, "each reports its connection");

  first.end();
  await exited(firstPid);
  await until(async () => (await node.listPids()).length === 1, "it leaves the list");
  await node.proxy.stop();
  await closed(second);
  await exited(secondPid);
});

t.test("closing the old proxies ends a hung one too, and spares the current one", async (t) => {
  const node = await startNode(t);
  const first = await openConnection(t, node.port);
  const hungPid = await node.hotRestart();
  const second = await openConnection(t, node.port);
  const secondPid = await node.hotRestart();
  const current = await openConnection(t, node.port);
  process.kill(hungPid, "SIGSTOP");

  await node.proxy.closeOldProxies(options);
  await Promise.all([closed(first), closed(second), exited(hungPid), exited(secondPid)]);
  t.strictSame(await node.listPids(), []);
  t.equal(await echo(current, "still"), "still");
});

t.test("an old proxy closes its connections from and to a node that is removed", async (t) => {
  const node = await startNode(t);
  const peer = await startProxyHarness(t, "n2");
  const [fromPeerPort, toPeerPort] = [await freePort(), await freePort()];
  await peer.route({
    publishedPorts: [published(fromPeerPort, [remote("a", "n1", node.edgePort)], "tcp")],
    local: [tunnelTarget("b", await startEcho(t))],
  });
  const toPeer = [remote("b", "n2", peer.configuration.edgePort)];
  const publishedPorts = [
    published(toPeerPort, toPeer, "tcp"),
    published(node.port, [local("c", await startEcho(t))], "tcp"),
  ];
  await node.route({ publishedPorts });
  const inbound = await openConnection(t, fromPeerPort);
  const outbound = await openConnection(t, toPeerPort);
  const unrelated = await openConnection(t, node.port);
  await node.hotRestart();
  t.equal(await echo(inbound, "in"), "in");
  t.equal(await echo(outbound, "out"), "out");

  await node.route({ publishedPorts, removedNodes: [nodeId("n2")] });
  await Promise.all([closed(inbound), closed(outbound)]);
  t.equal(await echo(unrelated, "still"), "still");
});

t.test(
  "an old proxy drains a port that is no longer published, and keeps the others",
  async (t) => {
    const { engine, route } = await startProxyHarness(t);
    const endpoints = [local("a", await startEcho(t))];
    const [keptPort, removedPort] = [await freePort(), await freePort()];
    const publishedPorts = [keptPort, removedPort].map((port) => published(port, endpoints, "tcp"));
    await route({ publishedPorts });
    const [kept, removed] = [
      await openConnection(t, keptPort),
      await openConnection(t, removedPort),
    ];
    const ports = engine.restrictions?.ports.filter((key) => !key.endsWith(`${removedPort}`)) ?? [];
    await engine.close({ isReplaced: true, hasHandedOver: true });
    t.equal(engine.restrictions, undefined, "it no longer restricts its own predecessors");

    mock.timers.enable({ apis: ["setTimeout"] });
    engine.restrict({ silentNodes: [], ports });
    mock.timers.tick(drainTimeoutMs);
    mock.timers.reset();
    await closed(removed);
    t.equal(await echo(kept, "still"), "still");
  },
);

t.test("at the limit of old proxies, a daemon keeps its proxy until one ends", async (t) => {
  const node = await startNode(t);
  const held: Socket[] = [];
  for (let count = 0; count < oldProxiesMax; count += 1) {
    held.push(await openConnection(t, node.port));
    await node.hotRestart();
  }
  await node.restartDaemon(daemonMain);
  t.equal(await node.upgradeProxy(), "deferred");
  t.equal((await node.listPids()).length, oldProxiesMax);
  matchWhole(t, node.proxy.warnings(), [{ reason: "proxy_old", message: /close-old-proxies/ }]);
  for (const socket of held) t.equal(await echo(socket, "open"), "open");

  held[0]?.end();
  await until(async () => (await node.listPids()).length < oldProxiesMax, "an old proxy ends");
  t.equal(await node.upgradeProxy(), "handed_over");
  t.strictSame(node.proxy.warnings(), []);
});

const { commit } = releases["0.6"];
const previousProgram = checkOutRelease(shortDirectory(t), commit);
const skip = previousProgram === undefined && `this checkout does not have commit ${commit}`;

t.test(
  "a proxy of 0.6 raises no warning, and keeps its connections in a hot restart",
  { skip },
  async (t) => {
    const node = await startNode(
      t,
      join(String(previousProgram), "../../test/proxy/fixtures/proxy-main.ts"),
    );
    const socket = await openConnection(t, node.port);
    const pid = node.proxy.pid.get();
    t.strictSame(node.proxy.warnings(), [], "nobody is told to stop it before its hot restart");
    t.equal(await node.upgradeProxy(), "handed_over");
    t.strictSame(await node.listPids(), [pid]);
    t.equal(await echo(socket, "open"), "open");

    await node.proxy.closeOldProxies(options);
    await Promise.all([closed(socket), exited(pid)]);
  },
);
