import { spawnSync } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { readInboundConnections } from "../../../../src/agent/io/socket-tables.ts";
import { prepareResolverNamespace } from "../../../../src/agent/runtime/io/process/process-dns.ts";
import { openProcessRuntime } from "../../../../src/agent/runtime/io/process/process-runtime.ts";
import { silentLogger as logger } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { contractOwner } from "../container-runtime.contract.ts";
import { createNetworkHarness, discovery } from "../network-harness.ts";

const skip = process.platform === "linux" ? false : "the process runtime needs Linux";
const mayMount =
  spawnSync("unshare", [process.geteuid?.() === 0 ? "-m" : "-rm", "true"]).status === 0;

const server = `
const { PORT, SKEIN_PORT_9000 } = process.env;
const tcp = (port, host) => new Promise((done) => {
  const server = net.createServer().listen(port, host, () => done(server.address().port));
});
const udp = (port, peer) => new Promise((done) => {
  const socket = dgram.createSocket("udp4");
  socket.bind(port, () => (peer ? socket.connect(peer, "127.0.0.1", done) : done()));
});
Promise.all([tcp(0), tcp(PORT, "127.0.0.1"), tcp(0, "127.0.0.1"), udp(+PORT), udp(0), udp(+SKEIN_PORT_9000, +PORT)])
  .then(([own, given]) => console.log(own + " " + given));
`;

t.test("a program", { skip }, async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), "skein-process-"));
  t.teardown(() => rm(dataDir, { recursive: true }));
  const start = createNetworkHarness(
    t,
    await openProcessRuntime({ ...contractOwner, dataDir, logger, clock }),
  );

  t.test("reports its children's listening sockets under their target ports", async (t) => {
    const { network, printed } = await start({
      image: "sh",
      command: ["-c", '("$0" -e "$1" &); exec sleep 1000', process.execPath, server],
      exposedPorts: [8080, 9000],
    });
    const [own, assigned] = printed.split(" ").map(Number);
    t.strictSame(network?.sockets, [
      { protocol: "tcp", target: 8080, address: "127.0.0.1", port: assigned },
      { protocol: "tcp", target: own, address: "127.0.0.1", port: own },
      { protocol: "udp", target: 8080, address: "127.0.0.1", port: assigned },
    ]);
  });

  t.test(
    "uses the cluster's resolver, as do its exec commands",
    { skip: !mayMount && "no mount namespaces here" },
    async (t) => {
      const hostResolvConf = await readFile("/etc/resolv.conf", "utf8");
      const script = "echo $(cat /etc/resolv.conf) $SKEIN_TASK_ADDRESS $(id -u) $(pwd -P)";
      const { network, printed, shell } = await start({
        image: "sh",
        command: ["-c", `${script}; exec sleep 1000`],
        workingDirectory: "/usr",
      });
      const settings = `nameserver ${discovery.resolver} search ${discovery.clientDomain} options ndots:5`;
      t.equal(printed, `${settings} ${discovery.address} ${process.geteuid?.()} /usr`);
      t.equal(await shell(script), printed);
      t.match(network, { hasNames: true });
      t.strictSame(network?.sockets, [], "another program's sockets are not included");
      t.equal(await readFile("/etc/resolv.conf", "utf8"), hostResolvConf);
    },
  );

  t.test("cannot have network_mode none", async (t) => {
    await t.rejects(start({ image: "sh", networkMode: "none" }), /network_mode: none/);
  });
});

t.test(
  "root tests the resolver's mounts once, other users each time",
  { skip: !mayMount && "no mount namespaces here" },
  async (t) => {
    let spawned = 0;
    const count = () => {
      spawned += 1;
    };
    subscribe("child_process", count);
    t.teardown(() => unsubscribe("child_process", count));
    const [directory, verified] = [t.testdir(), new Set<string>()];
    for (const task of ["a", "b"])
      await prepareResolverNamespace(
        discovery,
        join(directory, task),
        verified,
        new AbortController(),
      );
    t.equal(spawned, process.geteuid?.() === 0 ? 1 : 2);
  },
);

t.test("a test run that times out does not cost a process its resolver", { skip }, async (t) => {
  const verified = new Set<string>();
  const signal = AbortSignal.abort();
  const names = await prepareResolverNamespace(discovery, t.testdir(), verified, { signal });
  t.match(names?.create[0], /unshare$/);
  t.equal(verified.size, 0);
});

t.test("a connection counts as inbound only at the listener's end", { skip }, async (t) => {
  await using listener = createServer((socket) => socket.resume()).listen(0);
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const client = connect({ port, host: "127.0.0.1", localAddress: "127.0.0.77" });
  await Promise.all([once(listener, "connection"), once(client, "connect")]);
  const connections = await readInboundConnections(process.pid);
  const own = connections.filter((each) => each.port === port || each.port === client.localPort);
  client.destroy();
  t.strictSame(own, [{ peer: "127.0.0.77", port }]);
});
