import { on } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { isPodmanEngine, selectedEngine } from "../../../../scripts/engines/engines.ts";
import {
  type Container,
  type ContainerRuntime,
  containerLabels,
} from "../../../../src/agent/runtime/index.ts";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../../src/model/spec/index.ts";
import { matchWhole } from "../../../match-whole.ts";
import { notFull } from "../../../tier.ts";
import {
  collect,
  containerRequest,
  containerRuntimeContract,
  contractOwner,
  taskTemplate,
  waitForContainer,
} from "../container-runtime.contract.ts";
import {
  docker,
  proxySocket,
  startRegistry,
  testImage,
  whyNoDocker,
  whyNoRegistry,
} from "../docker-fixture.ts";
import { engineContract } from "../engine.contract.ts";
import { collectOutput, execRequest, execSessionContract } from "../exec-session.contract.ts";

const skip = (await whyNoDocker()) ?? false;
const isPodman = isPodmanEngine(selectedEngine);
const open = (socketPath?: string) =>
  openDockerRuntime({
    ...contractOwner,
    ...(socketPath !== undefined && { socketPath }),
    logger: silentLogger,
    clock: systemClock,
  });

const controlSequences = new RegExp(`${String.fromCharCode(27)}\\[[0-9;]*[A-Za-z]`, "g");

const waitFor = (file: string) => `until [ -e ${file} ]; do sleep 0.05; done`;

t.test("the Docker runtime satisfies the contract", { skip, timeout: 120_000 }, async (t) => {
  await containerRuntimeContract(t, async () => {
    let runtime = await open();
    return {
      runtime,
      image: testImage,
      // Nothing listens there, so the pull fails immediately.
      missingImage: "127.0.0.1:9/nobody/nothing:1",
      server: {
        entrypoint: ["httpd"],
        command: ["-f", "-p", "8080"],
      },
      async reopen() {
        await runtime[Symbol.asyncDispose]();
        runtime = await open();
        return runtime;
      },
      killFromOutside: async ({ id }) => void (await docker("kill", "--signal=KILL", id)),
      removeFromOutside: async ({ id }) => void (await docker("rm", "-f", id)),
      [Symbol.asyncDispose]: async () => await runtime[Symbol.asyncDispose](),
    };
  });
});

t.test("the Docker runtime satisfies the engine contract", { skip, timeout: 60_000 }, async (t) => {
  await engineContract(t, {
    runtime: await open(),
    image: testImage,
    disconnect: async (id) =>
      void (await docker("network", "disconnect", isPodman ? "podman" : "bridge", id)),
  });
});

t.test("Docker exec sessions", { skip, timeout: 90_000 }, async (t) => {
  const runtime = await open();
  t.teardown(async () => await runtime[Symbol.asyncDispose]());
  const signal = AbortSignal.timeout(80_000);
  const runs = async (id: string, mark: string) =>
    (await docker("top", id, "-eo", "pid,args")).includes(mark);
  await execSessionContract(t, { runtime, image: testImage, runs });

  await t.test("a TTY session supports resizing and control keys", async (t) => {
    const template = taskTemplate({ image: testImage, entrypoint: ["sleep"], command: ["1000"] });
    const id = await runtime.run(containerRequest(template), { signal });
    const request = execRequest(["sh"], { tty: true, stdin: true });
    await using session = await runtime.openExec(id, request, { signal });
    await session.resize({ columns: 101, rows: 33 });
    let printed = "";
    const sent = new Set<string>();
    const step = async (after: RegExp, keys: string) => {
      // The shell queries the cursor position, and may redraw its prompt.
      const text = printed.replaceAll(controlSequences, "");
      if (sent.has(keys) || !after.test(text)) return;
      sent.add(keys);
      if (keys === "stty size\n") await session.resize({ columns: 101, rows: 33 });
      // This shell loses an interrupt that arrives between two commands of a line.
      while (keys === "\x03" && !(await runs(id, "sleep 77")));
      await session.write(Buffer.from(keys));
    };
    for await (const { stream, bytes } of session.output()) {
      t.equal(stream, "stdout", "a TTY has one output stream");
      printed += Buffer.from(bytes).toString();
      await step(/[#$] $/, "stty size\n");
      await step(/33 101\r\n[\s\S]*[#$] $/, "echo asleep; sleep 77\n");
      await step(/\nasleep/, "\x03");
      await step(/\^C[\s\S]*[#$] $/, "exit 7\n");
    }
    t.same(await session.outcome(), { kind: "exited", exitCode: 7 });
    await runtime.remove(id, { signal });
  });
});

t.test("a Docker container that starts attached", { skip, timeout: 60_000 }, async (t) => {
  const runtime = await open();
  t.teardown(async () => await runtime[Symbol.asyncDispose]());
  const signal = AbortSignal.timeout(50_000);
  const attached = (script: string) =>
    containerRequest(
      taskTemplate({
        ...{ image: testImage, entrypoint: ["sh", "-c"], command: [script] },
        ...{ engine: { openStdin: true }, startsAttached: true },
      }),
    );
  const remove = (id: string) => runtime.remove(id, { signal });

  await t.test("loses no output, and reads the client's input", async (t) => {
    for (const first of ["client", "container"] as const) {
      const request = attached("echo first; cat; exit 9");
      const start = () => runtime.run(request, { signal });
      const join = () => runtime.attach(request.taskId, { signal });
      let starting = first === "container" ? start() : undefined;
      if (starting !== undefined) await docker("inspect", "--type=image", testImage);
      const joining = join();
      starting ??= start();
      await using session = await joining;
      await session.write(Buffer.from("second"));
      session.endInput();
      t.match(await collectOutput(session), {
        stdout: "first\nsecond",
        outcome: { kind: "exited", exitCode: 9 },
      });
      await remove(await starting);
    }
  });

  await t.test("can be reattached and signalled while it runs", async (t) => {
    const request = attached("trap 'exit 4' USR1; echo up; while :; do sleep 0.1; done");
    const starting = runtime.run(request, { signal });
    const session = await runtime.attach(request.taskId, { signal });
    for await (const _up of session.output()) break;
    await session[Symbol.asyncDispose]();
    const id = await starting;
    await using reattached = await runtime.attach(request.taskId, { signal });
    await reattached.signal?.("SIGUSR1");
    t.same((await collectOutput(reattached)).outcome, { kind: "exited", exitCode: 4 });
    await t.rejects(runtime.attach(request.taskId, { signal }), { message: /has exited/ });
    await remove(id);
  });

  await t.test("reports a failed start to both the agent and the client", async (t) => {
    const request = attached("true");
    const broken = { ...request, template: { ...request.template, entrypoint: ["no-such"] } };
    const starting = runtime.run(broken, { signal });
    const joining = runtime.attach(broken.taskId, { signal });
    await Promise.all([
      t.rejects(starting, { code: "invalid_request", message: /no-such/ }),
      t.rejects(joining, { code: "invalid_request", message: /no-such/ }),
    ]);
  });

  await t.test("does not start for a client that has disconnected", async (t) => {
    const request = attached("true");
    const disconnect = new AbortController();
    const joining = runtime.attach(request.taskId, { signal: disconnect.signal });
    disconnect.abort(new Error("cancelled by the test"));
    await t.rejects(joining, { message: "cancelled by the test" });
    const abandon = new AbortController();
    const starting = runtime.run(request, { signal: abandon.signal });
    setTimeout(() => abandon.abort(new Error("no client")), 500);
    await t.rejects(starting, { message: "no client" });
    t.notOk((await runtime.list({ signal })).some(({ taskId }) => taskId === request.taskId));
  });
});

t.test("the Docker runtime", { skip, timeout: 150_000 }, async (t) => {
  const runtime: ContainerRuntime = await open();
  const signal = AbortSignal.timeout(145_000);
  t.teardown(async () => {
    const late = AbortSignal.timeout(20_000);
    for (const { id } of await runtime.list({ signal: late })) {
      await runtime.remove(id, { signal: late });
    }
    await runtime[Symbol.asyncDispose]();
  });
  const idle = { image: testImage, entrypoint: ["sleep"], command: ["100"] };

  await t.test("passes the whole template to the engine", async (t) => {
    const template = taskTemplate({
      ...idle,
      environment: { A: "1", "b.c": "x=y" },
      workingDirectory: "/tmp",
      user: "65534:65534",
      hostname: "goose",
      labels: { "com.example": "yes", "skein.task": "forged" },
      exposedPorts: [80],
      hostPorts: [{ target: 53, protocol: "udp", mode: "host", appProtocol: "auto" }],
      mounts: [
        { kind: "bind", source: "/tmp", target: "/host", readOnly: true },
        { kind: "volume", target: "/anonymous", readOnly: false },
        { kind: "tmpfs", target: "/scratch", readOnly: false },
      ],
      init: true,
      readOnlyRoot: true,
      capAdd: ["NET_ADMIN"],
      capDrop: ["ALL"],
      limits: { cpuMillis: 500, memoryBytes: 64 * 2 ** 20 },
      reservations: { memoryBytes: 32 * 2 ** 20 },
      stopSignal: "SIGINT",
      stopGracePeriodMs: 1_500,
    });
    const request = containerRequest(template);
    const id = await runtime.run(request, { signal });
    const [inspected] = JSON.parse(await docker("inspect", id));
    matchWhole(t, inspected.Config, {
      Hostname: "goose",
      User: "65534:65534",
      Entrypoint: ["sleep"],
      Cmd: ["100"],
      WorkingDir: "/tmp",
      StopSignal: isPodman ? "2" : "SIGINT",
      StopTimeout: 2,
    });
    const added = isPodman ? ["container=podman", "HOSTNAME=goose", "HOME=/tmp"] : [];
    t.strictSame(inspected.Config.Env.sort(), ["A=1", "b.c=x=y", "PATH=/bin", ...added].sort());
    t.match(inspected.Config.Labels, { "com.example": "yes", "skein.task": request.taskId });
    matchWhole(t, inspected.HostConfig, {
      Init: true,
      ReadonlyRootfs: true,
      CapAdd: ["NET_ADMIN"],
      NanoCpus: 500_000_000,
      Memory: 64 * 2 ** 20,
      MemoryReservation: 32 * 2 ** 20,
      RestartPolicy: { Name: "no" },
    });
    const mounts: { Type: string; Destination: string; RW: boolean; Name?: string }[] =
      inspected.Mounts;
    t.match(
      mounts.find((mount) => mount.Destination === "/host"),
      { Type: "bind", RW: false },
    );
    const inside = await docker("exec", id, "cat", "/proc/mounts", "/proc/self/status");
    t.match(inside, "/scratch tmpfs");
    t.match(inside, /CapBnd:\s0+1000\n/, "only NET_ADMIN is left");
    const volume = mounts.find((mount) => mount.Destination === "/anonymous")?.Name ?? "none";
    const container = await waitForContainer(runtime, id, (each) => each !== undefined, signal);
    matchWhole(t, container?.hostPorts, [{ target: 53, protocol: "udp" }]);
    t.same(
      container?.endpoints.map(({ port }) => port),
      [80],
    );

    await runtime.remove(id, { signal });
    t.equal(
      await docker("volume", "ls", "-q", "--filter", `name=${volume}`),
      "",
      "the anonymous volume is removed too",
    );
  });

  await t.test(
    "reports the image's health check, unless the service overrides it",

    async (t) => {
      const image = "skein-contract-test:sick";
      const from = await docker("create", testImage, "sleep");
      const check = "HEALTHCHECK --interval=1s --timeout=5s --retries=1 CMD echo no answer; exit 1";
      await docker("commit", "--change", check, from, image);
      await docker("rm", from);
      t.teardown(async () => void (await docker("rmi", "-f", image)));
      const run = async (overrides: Partial<TaskTemplate>) =>
        await runtime.run(containerRequest(taskTemplate({ ...idle, image, ...overrides })), {
          signal,
        });

      if (isPodman) {
        await t.rejects(run({}), /Podman without systemd.*HEALTHCHECK/);
        await t.rejects(
          run({ imageHealthTiming: { retries: 1 } }),
          /Podman.*`healthcheck` without/,
        );
        return await runtime.remove(await run({ isHealthCheckDisabled: true }), { signal });
      }
      const plain = await run({});
      const isUnhealthy = (each?: Container) => each?.imageHealth?.status === "unhealthy";
      const found = await waitForContainer(runtime, plain, isUnhealthy, signal);
      t.strictSame(found?.imageHealth, {
        status: "unhealthy",
        message: "The health check of the image ended with exit code 1. no answer",
        details: { exitCode: 1 },
        output: "no answer",
      });

      const test = { kind: "tcp", port: 80 } as const;
      const times = { intervalMs: 1, timeoutMs: 1, startPeriodMs: 0, startIntervalMs: 1 };
      const others = [
        await run({ isHealthCheckDisabled: true }),
        await run({ healthCheck: { test, retries: 1, ...times } }),
      ];
      for (const id of others) {
        t.equal(await docker("inspect", "-f", "{{.Config.Healthcheck.Test}}", id), "[NONE]");
        const container = await waitForContainer(runtime, id, (each) => each !== undefined, signal);
        t.equal(container?.imageHealth, undefined);
      }
      const retimed = await run({ imageHealthTiming: { intervalMs: 60_000 } });
      t.equal(
        await docker("inspect", "-f", "{{json .Config.Healthcheck}}", retimed),
        '{"Test":["CMD-SHELL","echo no answer; exit 1"],"Interval":60000000000,"Timeout":5000000000,"Retries":1}',
        "the service's timing is merged with the image's",
      );
      for (const id of [plain, retimed, ...others]) await runtime.remove(id, { signal });
    },
  );

  await t.test("neither lists nor touches another node's containers", async (t) => {
    const foreign = await docker(
      "run",
      "-d",
      "--label",
      `${containerLabels.nodeId}=another`,
      "--label",
      `${containerLabels.clusterId}=${contractOwner.clusterId}`,
      "--label",
      `${containerLabels.taskId}=some`,
      testImage,
      "sleep",
      "100",
    );
    t.teardown(() => docker("rm", "-f", foreign));
    t.notOk((await runtime.list({ signal })).some(({ id }) => id === foreign));
    await runtime.stop(foreign, { graceMs: 0, signal });
    await runtime.remove(foreign, { signal });
    await t.rejects(runtime.exec(foreign, ["true"], { signal }), { code: "not_found" });
    await t.rejects(collect(runtime.logs(foreign, { follow: false, signal })), {
      code: "not_found",
    });
    t.equal(await docker("inspect", "-f", "{{.State.Running}}", foreign), "true");
  });

  await t.test("names the port that another process has taken", async (t) => {
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen(0, "0.0.0.0", resolve));
    const address = blocker.address();
    const published = typeof address === "object" && address !== null ? address.port : 0;
    t.teardown(() => blocker.close());
    const before = (await runtime.list({ signal })).length;
    const request = containerRequest(
      taskTemplate({
        ...idle,
        hostPorts: [{ target: 80, published, protocol: "tcp", mode: "host", appProtocol: "auto" }],
      }),
    );
    await t.rejects(runtime.run(request, { signal }), {
      code: "port_in_use",
      message: new RegExp(`port ${published} `),
    });
    t.equal((await runtime.list({ signal })).length, before, "nothing is left behind");
  });

  await t.test("a command missing from the image is an invalid request", async (t) => {
    const before = (await runtime.list({ signal })).length;
    const request = containerRequest(taskTemplate({ image: testImage, command: ["no-such"] }));
    await t.rejects(runtime.run(request, { signal }), {
      code: "invalid_request",
      message: /no-such/,
    });
    t.equal((await runtime.list({ signal })).length, before, "nothing is left behind");
  });

  await t.test(
    "a bind mount with a missing source is an invalid request that names it",
    async (t) => {
      const request = containerRequest(
        taskTemplate({
          ...idle,
          mounts: [{ kind: "bind", source: "/no/such/folder", target: "/x", readOnly: true }],
        }),
      );
      await t.rejects(runtime.run(request, { signal }), {
        code: "invalid_request",
        message: /\/no\/such\/folder/,
      });
    },
  );

  await t.test("rejects image names that would alter the request path", async (t) => {
    for (const image of ["../containers", "x?y=1", "a b", ""]) {
      await t.rejects(runtime.ensureImage(image, { signal }), { code: "image_not_found" });
    }
  });

  await t.test("reports why an image cannot be pulled", async (t) => {
    await t.rejects(runtime.ensureImage("127.0.0.1:9/a/b", { signal }), {
      code: "image_not_found",
      message: /127\.0\.0\.1:9\/a\/b.*connection refused/,
    });
  });

  await t.test("a hanging registry blocks neither local images nor cancellation", async (t) => {
    const silent = createServer(); // Accepts connections and never responds.
    await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
    const sockets = new Set<{ destroy(): void }>();
    silent.on("connection", (socket) => sockets.add(socket));
    t.teardown(() => {
      for (const socket of sockets) socket.destroy();
      silent.close();
    });
    const address = silent.address();
    const port = typeof address === "object" && address !== null ? address.port : 0;
    const abandon = new AbortController();
    const pulling = runtime.ensureImage(`127.0.0.1:${port}/slow:1`, { signal: abandon.signal });
    const failed = t.rejects(pulling, /cancelled by the test/);
    await new Promise((resolve) => silent.once("connection", resolve));
    await runtime.ensureImage(testImage, { signal });
    const id = await runtime.run(containerRequest(taskTemplate(idle)), { signal });
    t.ok(id, "another container started meanwhile");
    abandon.abort(new Error("cancelled by the test"));
    await failed;
  });

  await t.test("an in-flight pull can be aborted", async (t) => {
    const folder = await mkdtemp(join(tmpdir(), "skein-engine-"));
    const socketPath = join(folder, "engine.sock");
    // An engine that starts to report the pull and then stalls.
    const engine = createHttpServer((request, response) => {
      if (request.method === "GET") response.writeHead(404).end('{"message":"no such image"}');
      else response.write('{"status":"Pulling"}\n');
    });
    await new Promise<void>((resolve) => engine.listen(socketPath, resolve));
    const client = await open(socketPath);
    t.teardown(async () => {
      await client[Symbol.asyncDispose]();
      engine.closeAllConnections();
      engine.close();
      await rm(folder, { recursive: true });
    });
    const abandon = new AbortController();
    const pulling = client.ensureImage("slow", { signal: abandon.signal });
    for await (const [{ method }] of on(engine, "request")) if (method === "POST") break;
    await systemClock.sleep(50, { signal }); // Let the first line arrive.
    abandon.abort(new Error("cancelled by the test"));
    await t.rejects(pulling, /cancelled by the test/);
  });

  await t.test("a cancelled exec is killed", async (t) => {
    const id = await runtime.run(containerRequest(taskTemplate(idle)), { signal });
    const cancel = new AbortController();
    const argv = ["sh", "-c", "touch /begun; exec sleep 77"];
    const isCancelled = t.rejects(runtime.exec(id, argv, { signal: cancel.signal }), /too long/);
    await runtime.exec(id, ["sh", "-c", waitFor("/begun")], { signal });
    cancel.abort(new Error("It took too long."));
    await isCancelled;
    const processes = await docker("top", id);
    t.notMatch(processes, /sleep 77/);
  });

  await t.test(
    "an exec that times out on a frozen engine fails with engine_unreachable",
    { skip: (selectedEngine && notFull) ?? false },
    async (t) => {
      const folder = await mkdtemp(join(tmpdir(), "skein-engine-"));
      const proxy = await proxySocket(join(folder, "engine.sock"));
      const client = await open(join(folder, "engine.sock"));
      t.teardown(async () => {
        await client[Symbol.asyncDispose]();
        proxy.close();
        await rm(folder, { recursive: true });
      });
      const id = await runtime.run(containerRequest(taskTemplate(idle)), { signal });
      const run = async (line: string) => await runtime.exec(id, ["sh", "-c", line], { signal });
      const cancel = new AbortController();
      const argv = ["sh", "-c", `touch /begun; ${waitFor("/end")}`];
      const begun = client.exec(id, argv, { signal: cancel.signal });
      const isUnknown = t.rejects(
        begun,
        { code: "engine_unreachable" },
        "its exit was not reported",
      );
      await run(waitFor("/begun"));
      proxy.freeze();
      await run("touch /end");
      // Podman keeps the ids of finished commands for a while.
      if (isPodman) while ((await docker("top", id)).includes("/begun"));
      else while ((await docker("inspect", "--format={{len .ExecIDs}}", id)) !== "0");
      cancel.abort(new Error("It took too long."));
      for (const each of [id, "not-looked-up"]) {
        const late = client.exec(each, ["true"], { signal: AbortSignal.timeout(100) });
        await t.rejects(late, { code: "engine_unreachable" }, "it never started");
      }
      proxy.thaw();
      await isUnknown;
    },
  );

  await t.test("exec output is truncated to 4 KiB", async (t) => {
    const id = await runtime.run(containerRequest(taskTemplate(idle)), { signal });
    const argv = ["sh", "-c", "yes | head -c 100000; exit 9"];
    const { exitCode, output } = await runtime.exec(id, argv, { signal });
    t.equal(exitCode, 9);
    t.equal(output.length, 4096);
  });

  await t.test("containers that share a network reach each other on localhost", async (t) => {
    const mounts = [{ kind: "volume", target: "/www", readOnly: false }] as const;
    const script = "echo shared > /www/index.html; exec httpd -f -p 8080 -h /www";
    const web = taskTemplate({ ...idle, entrypoint: ["sh", "-c"], command: [script] });
    const exposing = { ...web, exposedPorts: [8080, 9090], mounts: [...mounts] };
    const networkOf = await runtime.run(containerRequest(exposing), { signal });
    const volumesFrom = [{ containerId: networkOf, readOnly: true }];
    const sidecar = { ...containerRequest(taskTemplate(idle)), networkOf, volumesFrom };
    const id = await runtime.run(sidecar, { signal });
    const run = async (line: string) => await runtime.exec(id, ["sh", "-c", line], { signal });
    const fetchScript =
      "for i in 1 2 3 4 5 6 7 8 9; do wget -qO- 127.0.0.1:8080 && break; sleep 0.2; done";
    t.same(await run(fetchScript), { exitCode: 0, output: "shared\n" });
    t.same(await run("cat /www/index.html"), { exitCode: 0, output: "shared\n" });
    t.match(await run("echo more > /www/index.html"), { exitCode: 1, output: /[Rr]ead-only/ });
    for (const each of [id, networkOf]) await runtime.remove(each, { signal });
  });

  await t.test("a log line split into many frames is reassembled", async (t) => {
    const script = "head -c 50000 /dev/zero | tr '\\0' x; echo; echo end";
    const template = taskTemplate({ ...idle, entrypoint: ["sh", "-c"], command: [script] });
    const id = await runtime.run(containerRequest(template), { signal });
    const lines = await collect(runtime.logs(id, { follow: true, signal }));
    t.same(
      lines.map(({ text }) => text.length),
      [50_000, 3],
    );
  });
});

/** Starts a sleeping container, with a proxy between the runtime and the engine. */
async function startBehindProxy(t: Test, signal: AbortSignal) {
  const folder = await mkdtemp(join(tmpdir(), "skein-engine-"));
  const socketPath = join(folder, "engine.sock");
  const proxy = await proxySocket(socketPath);
  const runtime = await open(socketPath);
  t.teardown(async () => {
    await runtime[Symbol.asyncDispose]();
    proxy.close();
    await rm(folder, { recursive: true });
  });
  const template = taskTemplate({ image: testImage, entrypoint: ["sleep"], command: ["100"] });
  const id = await runtime.run(containerRequest(template), { signal });
  t.teardown(() => docker("rm", "-f", id));
  return { proxy, runtime, id };
}

t.test(
  "reconnects to the engine, and detects changes made during the outage",
  { skip },
  async (t) => {
    const signal = AbortSignal.timeout(30_000);
    const { proxy, runtime, id } = await startBehindProxy(t, signal);
    proxy.cut();
    await t.rejects(runtime.list({ signal }), { code: "engine_unreachable" });
    const notified = Promise.withResolvers<void>();
    const unsubscribe = runtime.subscribe(() => notified.resolve());
    await docker("kill", id);
    proxy.restore();
    await notified.promise;
    unsubscribe();
    const container = await waitForContainer(runtime, id, (each) => each !== undefined, signal);
    t.match(container?.state, { kind: "exited", exitCode: 137 });
  },
);

t.test("lists containers only when one may have changed", { skip }, async (t) => {
  const signal = AbortSignal.timeout(30_000);
  const { proxy, runtime, id } = await startBehindProxy(t, signal);
  const isRunning = (each?: Container) => each?.state.kind === "running";
  await waitForContainer(runtime, id, isRunning, signal);
  // Its start event may still be in flight.
  let before = -1;
  while (before !== proxy.lists) {
    before = proxy.lists;
    await runtime.list({ signal });
    await docker("version");
    await runtime.list({ signal });
  }
  await docker("kill", id);
  await waitForContainer(runtime, id, (each) => each?.state.kind === "exited", signal);
  t.ok(proxy.lists > before, "an event invalidates the listing");
  await runtime.remove(id, { signal });
  t.notOk(
    (await runtime.list({ signal })).some((each) => each.id === id),
    "and so does a removal through the runtime",
  );
});

t.test("pulls from a registry", { skip: skip || whyNoRegistry() }, async (t) => {
  await using registry = await startRegistry();
  await using runtime = await open();
  const signal = AbortSignal.timeout(60_000);
  const image = `127.0.0.1:${registry.port}/geese/gander:7`;
  await docker("tag", testImage, image);
  await docker("push", image);
  await docker("rmi", image);
  await runtime.ensureImage(image, { signal });
  t.equal((await docker("images", "-q", image)).length > 0, true);
  await t.rejects(runtime.ensureImage(`127.0.0.1:${registry.port}/geese/none`, { signal }), {
    code: "image_not_found",
    message: /geese\/none.*(not found|unknown)/,
  });
  await docker("rmi", image);
  const template = taskTemplate({ image, entrypoint: ["sleep"], command: ["100"] });
  const id = await runtime.run(containerRequest(template), { signal });
  t.pass("an image removed after it was cached is pulled again");
  await runtime.remove(id, { signal });
  await docker("rmi", image);
});

t.test("without an engine, calls fail with engine_unreachable", async (t) => {
  await using runtime = await open("/no/such/engine.sock");
  const { signal } = new AbortController();
  await t.rejects(runtime.list({ signal }), { code: "engine_unreachable" });
  await t.rejects(runtime.info({ signal }), { code: "engine_unreachable" });
  await t.rejects(runtime.ensureImage("x", { signal }), { code: "engine_unreachable" });
  await t.rejects(runtime.run(containerRequest(taskTemplate({})), { signal }), {
    code: "engine_unreachable",
  });
});
