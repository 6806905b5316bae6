import { connect, type Socket } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { nodeId, silentLogger, taskId, whenCell } from "../../../../src/lib/index.ts";
import { readProcessIdentity } from "../../../../src/lib/io/process-identity.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import type { RoutePlan } from "../../../../src/proxy/index.ts";
import { ControlConnection } from "../../../../src/proxy/io/control/control-connection.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { absorbErrors } from "../../../../src/proxy/io/sockets/connect-tcp.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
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

/** Starts the proxy process of n1, which publishes an echo server and offers it to other nodes. */
async function startNode(t: Test) {
  const socketPath = join(shortDirectory(t), "proxy.sock");
  const main = join(import.meta.dirname, "../../fixtures/proxy-main.ts");
  const command = [process.execPath, main, socketPath];
  const settings = await configuration("n1");
  const attach = () =>
    startProxyClient({ socketPath, command, configuration: settings, logger: silentLogger, clock });
  const [echoPort, port] = [await startEcho(t), await freePort()];
  const node = {
    proxy: await attach(),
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
    async restartDaemon() {
      await node.proxy.detach();
      node.proxy = await attach();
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
