import { spawn } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import t from "tap";
import { silentLogger, taskId, whenCell } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import { ControlFrameReader, encodeControlFrame } from "../../../../src/proxy/control-frames.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { startProxyServer } from "../../../../src/proxy/io/proxy-process.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import type { FakeDaemonOptions } from "../../fixtures/fake-daemon-main.ts";
import {
  assertPortTaken,
  configuration,
  freePort,
  listen,
  local,
  plan,
  published,
  remote,
  sendRequest,
  shortDirectory,
  startBackend,
  startProxyHarness,
  startTcpServer,
  tunnelTarget,
  until,
} from "../../fixtures/harness.ts";

const signal = AbortSignal.timeout(300_000);
const fixture = (name: string) => fileURLToPath(new URL(`../../fixtures/${name}`, import.meta.url));

async function options(t: { teardown(close: () => unknown): void }) {
  const socketPath = join(shortDirectory(t), "proxy.sock");
  const command = [process.execPath, fixture("proxy-main.ts"), socketPath];
  const settings = await configuration("n1");
  return { socketPath, command, configuration: settings, logger: silentLogger, clock: systemClock };
}

/** Reads the pid of the latest proxy from its log. */
function proxyPid(socketPath: string): number {
  const lines = readFileSync(`${socketPath}.log`, "utf8").trim().split("\n");
  const started = lines.map((line) => JSON.parse(line)).findLast((e) => e.msg === "proxy started");
  return started.pid;
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

t.test(
  "a proxy outlives its daemon, and the next daemon continues its table versions",
  async (t) => {
    const clientOptions = await options(t);
    const backend = await startBackend(t, "still here");
    const port = await freePort();
    const routes = plan({ publishedPorts: [published(port, [local("a", backend.port)])] });
    const { socketPath, command, configuration: settings } = clientOptions;
    const daemonOptions: FakeDaemonOptions = {
      socketPath,
      command,
      configuration: settings,
      plan: routes,
    };
    const daemon = spawn(
      process.execPath,
      [fixture("fake-daemon-main.ts"), JSON.stringify(daemonOptions)],
      {
        stdio: ["ignore", "pipe", "inherit"],
      },
    );
    let output = "";
    daemon.stdout.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
    await until(() => output === "table 1\n", "the first daemon has sent a table");
    t.equal(statSync(socketPath).mode & 0o777, 0o600, "the control socket is private");
    const pid = proxyPid(socketPath);
    t.equal((await sendRequest(port)).body.toString(), "still here");
    const dead = new Promise((resolve) => daemon.once("exit", resolve));
    daemon.kill("SIGKILL");
    await dead;
    t.equal((await sendRequest(port)).body.toString(), "still here", "it serves without a daemon");

    const next = await startProxyClient(clientOptions);
    t.equal((await next.stats({ signal })).tableVersion, 1, "it is the same proxy");
    t.strictSame(next.previous, indexTable(routes), "the client reads its previous table");
    t.equal((await next.setTable(indexTable(routes), { signal })).version, 2);
    await next.detach();
    t.equal((await sendRequest(port)).status, 200, "it serves after a detach");
    t.ok(isRunning(pid));

    const last = await startProxyClient(clientOptions);
    await last.stop();
    await until(() => !isRunning(pid), "the proxy exits after a stop");
    t.notOk(existsSync(socketPath), "the socket is removed");
  },
);

t.test("a proxy without its daemon reaches a replica that another node has replaced", async (t) => {
  const clientOptions = await options(t);
  const other = await startProxyHarness(t, "n2");
  const backends = [await startBackend(t, "old"), await startBackend(t, "new")];
  const update = async (id: string, replica: number) =>
    other.route({
      publishedPorts: [published(await freePort(), [local(id, replica)])],
      local: [tunnelTarget(id, replica)],
    });
  const [old = 0, successor = 0] = backends.map((each) => each.port);
  await update("a", old);
  const client = await startProxyClient(clientOptions);
  const port = await freePort();
  const publishedPorts = [published(port, [remote("a", "n2", other.configuration.edgePort)])];
  await client.setTable(indexTable(plan({ publishedPorts })), { signal });
  await client.detach();
  t.equal((await sendRequest(port)).body.toString(), "old");
  await update("b", successor);
  backends[0]?.close();
  t.equal((await sendRequest(port)).body.toString(), "new");
  await (await startProxyClient(clientOptions)).stop();
});

t.test("a killed proxy is restarted with its configuration and table", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const backend = await startBackend(t, "a");
  const port = await freePort();
  const publishedPorts = [published(port, [local("a", backend.port)])];
  await client.setTable(indexTable(plan({ publishedPorts })), { signal });
  t.equal((await sendRequest(port)).status, 200);
  process.kill(proxyPid(clientOptions.socketPath), "SIGKILL");
  await until(() => !client.isAttached, "the client notices");
  await t.rejects(client.inUse([taskId("a")], { signal }), { code: "proxy_unreachable" });
  const again = await client.setTable(indexTable(plan({ publishedPorts, stateIndex: 2 })), {
    signal,
  });
  t.ok(again.version >= 1, "setTable waits for the restart");
  t.equal((await sendRequest(port)).status, 200);
});

t.test("clients of a killed proxy wait for the next one instead of being refused", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const backend = await startBackend(t, "a");
  const port = await freePort();
  const publishedPorts = [published(port, [local("a", backend.port)])];
  const tcp = await freePort();
  const echo = await startTcpServer(t, (socket) => socket.pipe(socket));
  const routes = [...publishedPorts, published(tcp, [local("b", echo)], "tcp")];
  await client.setTable(indexTable(plan({ publishedPorts: routes })), { signal });
  process.kill(proxyPid(clientOptions.socketPath), "SIGKILL");
  await until(() => !client.isAttached, "the client notices");
  // This happens before the next proxy can have started.
  await until(async () => (await connects(port)) && (await connects(tcp)), "the ports are held");
  t.notOk(client.isAttached);
  const half = connect({ port: tcp, host: "127.0.0.1", allowHalfOpen: true });
  let echoed = "";
  half.on("data", (chunk: Buffer) => {
    echoed += chunk.toString();
  });
  half.end("honk");
  const responses = Array.from({ length: 20 }, () =>
    sendRequest(port, { method: "POST", body: "x" }),
  );
  for (const response of responses) t.equal((await response).body.toString(), "a");
  await until(() => echoed === "honk", "a half-closed connection is served");
  t.equal((await sendRequest(port)).status, 200, "new connections are served");
});

t.test("a stopping proxy releases inherited ports that it never used", async (t) => {
  const socketPath = join(shortDirectory(t), "proxy.sock");
  const server = createServer();
  const port = await listen(server);
  const inherited = new Map([[`${port}`, { server, waiting: [] }]]);
  const proxy = await startProxyServer({ socketPath, logger: silentLogger, inherited });
  t.ok(await connects(port));
  await proxy[Symbol.asyncDispose]();
  t.notOk(await connects(port));
});

function connects(port: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect(port, "127.0.0.1");
  socket.once("connect", () => resolve(true));
  socket.once("error", () => resolve(false));
  return promise.finally(() => socket.destroy());
}

t.test("setTable coalesces tables and resolves every caller", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const taken = await startBackend(t, "other process");
  const routes = plan({ publishedPorts: [published(taken.port, [])] });
  const acks = await Promise.all(
    Array.from({ length: 50 }, (_, stateIndex) =>
      client.setTable(indexTable({ ...routes, stateIndex }), { signal }),
    ),
  );
  const versions = acks.map(({ version }) => version);
  t.ok(Math.max(...versions) < 10, `50 calls sent ${Math.max(...versions)} tables`);
  assertPortTaken(t, acks.at(-1)?.problems, taken.port);
});

t.test("a port problem clears once the port is free", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const taken = await startBackend(t, "other process");
  await client.setTable(indexTable(plan({ publishedPorts: [published(taken.port, [])] })), {
    signal,
  });
  assertPortTaken(t, await client.problems({ signal }), taken.port);
  taken.close();
  await until(async () => (await client.problems({ signal })).length === 0, "it is bound");
});

t.test("inUse counts in-flight requests, but not idle connections", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const waiting: (() => void)[] = [];
  const backend = await startBackend(t, "a", (_request, response) => {
    waiting.push(() => response.end("done"));
  });
  const port = await freePort();
  const endpoint = local("a", backend.port);
  await client.setTable(indexTable(plan({ publishedPorts: [published(port, [endpoint])] })), {
    signal,
  });
  const responses = [sendRequest(port), sendRequest(port)];
  await until(() => waiting.length === 2, "two requests are in flight");
  await client.setTable(indexTable(plan({ publishedPorts: [published(port, [])] })), { signal });
  const [task, other] = [taskId("a"), taskId("b")];
  const counts = await client.inUse([task, other], { signal });
  t.strictSame(
    [...counts],
    [
      ["a", 2],
      ["b", 0],
    ],
    "a task that left the table is still counted",
  );
  for (const finish of waiting) finish();
  for (const response of responses) t.equal((await response).body.toString(), "done");
  t.strictSame([...(await client.inUse([task], { signal }))], [["a", 0]]);
});

t.test("a stopping proxy finishes in-flight requests while its successor runs", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  const { promise: requested, resolve } = Promise.withResolvers<() => void>();
  const backend = await startBackend(t, "a", (_request, response) => {
    response.write("be");
    resolve(() => response.end("gun"));
  });
  const port = await freePort();
  const routes = plan({ publishedPorts: [published(port, [local("a", backend.port)])] });
  await client.setTable(indexTable(routes), { signal });
  const pid = proxyPid(clientOptions.socketPath);
  const response = sendRequest(port);
  const idle = connect(port, "127.0.0.1").on("error", () => undefined);
  const finish = await requested;
  await client.stop();
  t.ok(isRunning(pid));
  const successor = await startProxyClient(clientOptions);
  t.teardown(() => successor.stop());
  await successor.setTable(indexTable(routes), { signal });
  t.not(proxyPid(clientOptions.socketPath), pid);
  finish();
  t.equal((await response).body.toString(), "begun");
  await until(() => !isRunning(pid) && idle.destroyed, "the old proxy exits");
});

t.test("a proxy with another protocol version is stopped and replaced", async (t) => {
  const clientOptions = await options(t);
  let wasStopped = false;
  const old = createServer((socket) => {
    const reader = new ControlFrameReader();
    socket.on("data", (chunk: Buffer) => {
      for (const { id, body } of reader.push(chunk)) {
        const { kind } = body as { kind: string };
        if (kind === "hello") {
          const hello = { kind: "hello", protocol: 0, pid: 1, tableVersion: 9 } as const;
          socket.write(encodeControlFrame({ id, body: hello }));
        } else {
          wasStopped = kind === "stop";
          old.close();
          socket.end(encodeControlFrame({ id, body: { kind: "stop" } }));
        }
      }
    });
  });
  await new Promise<void>((resolve) => old.listen(clientOptions.socketPath, resolve));
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  t.ok(wasStopped);
  t.equal((await client.setTable(indexTable(plan()), { signal })).version, 1);
});

t.test("startProxy names the program that it cannot start", async (t) => {
  const clientOptions = await options(t);
  await t.rejects(startProxyClient({ ...clientOptions, command: ["/nonexistent/skein"] }), {
    code: "proxy_unreachable",
    message: /Cannot start the proxy with \/nonexistent\/skein/,
  });
});

t.test("a live control socket blocks a second proxy, and a stale one does not", async (t) => {
  const socketPath = join(shortDirectory(t), "proxy.sock");
  const first = await startProxyServer({ socketPath, logger: silentLogger });
  await t.rejects(startProxyServer({ socketPath, logger: silentLogger }), {
    code: "already_running",
  });
  await first[Symbol.asyncDispose]();
  const clientOptions = { ...(await options(t)), socketPath };
  const command = [process.execPath, fixture("proxy-main.ts"), socketPath];
  const client = await startProxyClient({ ...clientOptions, command });
  process.kill(proxyPid(socketPath), "SIGKILL");
  await until(() => !client.isAttached, "its socket file is left behind");
  await client.setTable(indexTable(plan()), { signal });
  t.ok(client.isAttached);
  await client.stop();
});

t.test("an invalid configuration is refused and changes nothing", async (t) => {
  const clientOptions = await options(t);
  const client = await startProxyClient(clientOptions);
  t.teardown(() => client.stop());
  const tls = { ...clientOptions.configuration.tls, key: "no key" };
  await t.rejects(client.configure({ ...clientOptions.configuration, tls }, { signal }), {
    code: "proxy_refused",
  });
  t.equal((await client.setTable(indexTable(plan()), { signal })).version, 1);
});

t.test("startProxy fails and stops the proxy if the cluster port is taken", async (t) => {
  const clientOptions = await options(t);
  const holder = createServer().listen(
    clientOptions.configuration.edgePort,
    clientOptions.configuration.listenAddress,
  );
  t.teardown(() => holder.close());
  await new Promise((resolve) => holder.once("listening", resolve));
  await t.rejects(startProxyClient(clientOptions), {
    code: "port_taken",
    message: new RegExp(`Port ${clientOptions.configuration.edgePort} .*taken`),
  });
  await until(() => !isRunning(proxyPid(clientOptions.socketPath)), "the proxy exits");
});

t.test("a daemon that finds a hung proxy reports its pid", async (t) => {
  t.jobs = 2;
  for (const remedy of ["SIGKILL", "SIGCONT"]) {
    void t.test(`and serves after ${remedy}`, async (t) => {
      const clientOptions = await options(t);
      await (await startProxyClient(clientOptions)).detach();
      const pid = proxyPid(clientOptions.socketPath);
      t.teardown(() => isRunning(pid) && process.kill(pid, "SIGKILL"));
      process.kill(pid, "SIGSTOP");
      await (await startProxyClient(clientOptions)).detach();
      const mark = `${clientOptions.socketPath}.hangs`;
      t.ok(existsSync(mark), "a marker records the hang for the next daemon");
      const client = await startProxyClient(clientOptions);
      t.match(client.outage.get()?.message, new RegExp(`hangs.*: sudo kill -9 ${pid}$`));
      const [backend, port] = [await startBackend(t, "back"), await freePort()];
      const routes = plan({ publishedPorts: [published(port, [local("a", backend.port)])] });
      const routed = client.setTable(indexTable(routes), { signal });
      process.kill(pid, remedy);
      await routed;
      t.equal((await sendRequest(port)).body.toString(), "back");
      t.equal(client.outage.get(), undefined);
      t.notOk(existsSync(mark));
      t.equal(client.hasStarted, remedy === "SIGKILL");
      await client.stop();
    });
  }
});

t.test("a table waits for a slow proxy, and goes to the successor of a hung one", async (t) => {
  t.jobs = 2;
  for (const isHung of [false, true]) {
    t.test(isHung ? "hung" : "slow", async (t) => {
      const sleep: typeof systemClock.sleep = (ms, sleepOptions) =>
        systemClock.sleep(isHung ? Math.min(ms, 100) : ms, sleepOptions);
      const client = await startProxyClient({
        ...(await options(t)),
        clock: { ...systemClock, sleep },
      });
      t.teardown(() => client.stop());
      const pid = client.pid.get();
      process.kill(pid, "SIGSTOP");
      const routed = client.setTable(indexTable(plan()), { signal });
      await whenCell(client.outage, (warning) => warning !== undefined, { signal });
      if (!isHung) process.kill(pid, "SIGCONT");
      t.equal((await routed).version, 1, "the proxy got one table");
      t.equal(client.pid.get() !== pid, isHung);
      t.equal(client.outage.get(), undefined);
    });
  }
});
