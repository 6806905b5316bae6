import { spawnSync } from "node:child_process";
import { chmod, chown, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { chooseRuntime } from "../../../src/agent/runtime/io/choose-runtime.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { notFull } from "../../tier.ts";
import { contractOwner } from "./container-runtime.contract.ts";
import { whyNoDocker } from "./docker-fixture.ts";

const dataDir = await mkdtemp(join(tmpdir(), "skein-choose-"));
t.teardown(() => rm(dataDir, { recursive: true }));
const { signal } = new AbortController();
const options = { ...contractOwner, dataDir, logger: silentLogger, clock: systemClock, signal };

const none = { ...options, socketPath: join(dataDir, "none"), programPath: dataDir };

t.test(
  "auto picks the process runtime if no engine is installed, and gives the reason",
  async (t) => {
    const chosen = await chooseRuntime("auto", none);
    await using _runtime = chosen.runtime;
    t.equal(chosen.kind, "process");
    t.match(chosen.reason, /No container engine is installed.*none/);
  },
);

t.test("auto does not fall back to processes for an engine that", async (t) => {
  const assertPicksDocker = async (t: Test, settings: Parameters<typeof chooseRuntime>[1]) => {
    const chosen = await chooseRuntime("auto", settings);
    await using _runtime = chosen.runtime;
    t.equal(chosen.kind, "docker");
    t.match(chosen.reason, /installed but unavailable.*--runtime process/);
  };

  await t.test("is not running", async (t) => {
    const programPath = await mkdtemp(join(dataDir, "bin-"));
    await writeFile(join(programPath, "dockerd"), "", { mode: 0o755 });
    await assertPicksDocker(t, { ...none, programPath });
  });

  await t.test("is Podman without its API service", async (t) => {
    const programPath = t.testdir({});
    await writeFile(join(programPath, "podman"), "", { mode: 0o755 });
    await assertPicksDocker(t, { ...none, programPath });
  });

  await t.test("has left a stale socket", async (t) => {
    const socketPath = join(dataDir, "left.sock");
    const script = `require("net").createServer().listen(${JSON.stringify(socketPath)}, () => process.kill(process.pid, "SIGKILL"))`;
    spawnSync(process.execPath, ["-e", script]);
    await assertPicksDocker(t, { ...none, socketPath });
  });

  await t.test("responds with 403", async (t) => {
    const socketPath = join(dataDir, "refusing.sock");
    const server = createHttpServer((_, response) => response.writeHead(403).end("{}"));
    await new Promise<void>((resolve) => server.listen(socketPath, resolve));
    t.teardown(() => server.close());
    await assertPicksDocker(t, { ...none, socketPath });
  });

  const skip = process.getuid?.() === 0 ? false : "needs root to switch users";
  await t.test("denies access to its socket", { skip }, async (t) => {
    const socketPath = join(dataDir, "closed.sock");
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(socketPath, resolve));
    t.teardown(() => server.close());
    await chmod(socketPath, 0o600);
    await chmod(dataDir, 0o755);
    const userDir = await mkdtemp(join(tmpdir(), "skein-choose-"));
    t.teardown(() => rm(userDir, { recursive: true }));
    await chown(userDir, 65_534, 65_534);
    process.seteuid?.(65_534);
    try {
      await assertPicksDocker(t, { ...none, dataDir: userDir, socketPath });
    } finally {
      process.seteuid?.(0);
    }
  });
});

t.test("auto picks an unresponsive engine after 2 s, since it may be busy", async (t) => {
  const socketPath = join(dataDir, "hanging.sock");
  const sockets = new Set<{ destroy(): void }>();
  const server = createServer((socket) => sockets.add(socket));
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const beginMs = performance.now();
  const chosen = await chooseRuntime("auto", { ...options, socketPath });
  await using _runtime = chosen.runtime;
  t.equal(chosen.kind, "docker");
  t.ok(performance.now() - beginMs < 4_000);
});

t.test(
  "auto picks a responding engine",
  { skip: notFull ?? (await whyNoDocker()) ?? false },
  async (t) => {
    const chosen = await chooseRuntime("auto", options);
    await using _runtime = chosen.runtime;
    t.equal(chosen.kind, "docker");
    t.match(chosen.reason, /Found a container engine \((?:Podman )?\d.*, API 1\./);
  },
);

t.test("an explicit choice is honoured", async (t) => {
  const process = await chooseRuntime("process", options);
  await process.runtime[Symbol.asyncDispose]();
  t.equal(process.kind, "process");
  const docker = await chooseRuntime("docker", { ...options, socketPath: join(dataDir, "none") });
  await docker.runtime[Symbol.asyncDispose]();
  t.equal(docker.kind, "docker", "even while the engine is down");
});
