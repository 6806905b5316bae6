import t, { type Test } from "tap";
import {
  containerLabels,
  type MemoryCommand,
  MemoryHost,
  MemoryRuntime,
} from "../../../src/agent/runtime/index.ts";
import {
  type ExecChannel,
  type ExecFrame,
  ExecLink,
  type ExecSessionRequest,
  type ExecStream,
} from "../../../src/api/contract/exec/index.ts";
import { ExecRouter } from "../../../src/features/exec/io/exec-router.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { memoryStreamPair } from "../../../src/transport/memory-stream.ts";
import { containerRequest, taskTemplate } from "../../agent/runtime/container-runtime.contract.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../../builders.ts";

const { signal } = new AbortController();
const clusterId = "c1";

/** Two nodes, the second of which runs `web.1`, and a client of the first. */
async function start(
  t: Test,
  options: {
    readonly command?: (command: MemoryCommand) => void;
    readonly timing?: { readonly heartbeatIntervalMs: number; readonly heartbeatTimeoutMs: number };
    readonly maxServed?: number;
  } = {},
) {
  const hub = createMemoryNetwork();
  const state = new Cell<ClusterState>(clusterOf("n1", "n2"));
  const request = containerRequest(taskTemplate({ image: "none" }));
  const web = task({ id: request.taskId, nodeId: nodeId("n2") });
  state.set({ ...state.get(), tasks: new Map([[web.id, web]]) });
  const host = new MemoryHost({ clock, ...options });
  const nodes = [nodeId("n1"), nodeId("n2")].map((self) => {
    const network = hub.join(self);
    const runtime = new MemoryRuntime({ host, nodeId: self, clusterId });
    const { timing, maxServed } = options;
    const limits = { ...(timing && { timing }), ...(maxServed && { maxServed }) };
    const shared = { state, clock, logger: silentLogger, ...limits };
    return { network, runtime, router: new ExecRouter({ self, network, runtime, ...shared }) };
  });
  const [n1, n2] = nodes;
  if (n1 === undefined || n2 === undefined) throw new Error("expected two nodes");
  t.teardown(async () => {
    for (const { network } of nodes) await network[Symbol.asyncDispose]();
  });
  const container = await n2.runtime.run(request, { signal });
  const connect = (to = n1) => {
    const pair = memoryStreamPair(nodeId("client"), nodeId("n1"), async () => undefined);
    const link = (stream: ExecStream) => new ExecLink(stream, clock, options.timing);
    const serve = (execRequest: ExecSessionRequest) =>
      to.router.open(execRequest, link(pair.acceptor), { signal });
    return { client: link(pair.opener), serve, pair };
  };
  return { hub, state, host, container, web, n1, n2, connect };
}

function exec(
  taskId: ExecSessionRequest["taskId"],
  more: Partial<Extract<ExecSessionRequest, { kind: "exec" }>> = {},
): ExecSessionRequest {
  const streams = { stdin: true, tty: false, environment: {} };
  return { kind: "exec", taskId, command: ["do"], ...streams, ...more };
}

async function readRemaining(client: ExecChannel): Promise<readonly ExecFrame[]> {
  const frames: ExecFrame[] = [];
  for (let frame = await client.next(); frame !== undefined; frame = await client.next()) {
    frames.push(frame);
  }
  return frames;
}

const text = (frames: readonly ExecFrame[]) =>
  frames
    .map((frame) => (frame.kind === "output" ? Buffer.from(frame.bytes).toString() : ""))
    .join("");

t.test("exec reaches a task on the local node and on a remote one", async (t) => {
  const { web, n1, n2, connect } = await start(t);
  for (const node of [n2, n1]) {
    const { client, serve } = connect(node);
    const serving = serve(exec(web.id));
    await client.send({ kind: "input", bytes: Buffer.from("hello") }, { signal });
    await client.send({ kind: "input_end" }, { signal });
    const frames = await readRemaining(client);
    t.same(frames[0], { kind: "ready" });
    t.equal(text(frames), "hello");
    t.same(frames.at(-1), { kind: "exited", exitCode: 0 });
    await client.close();
    await serving;
  }
});

t.test("stderr, resizes and the exit code are relayed", async (t) => {
  const { web, connect } = await start(t, {
    command: ({ onResize, print, exit }) =>
      onResize(({ columns, rows }) => {
        void print("stderr", `${columns}x${rows}`).then(() => exit(rows));
      }),
  });
  const { client, serve } = connect();
  const serving = serve(exec(web.id));
  await client.send({ kind: "resize", size: { columns: 300, rows: 50 } }, { signal });
  const frames = await readRemaining(client);
  t.match(frames[1], { kind: "output", stream: "stderr" });
  t.equal(text(frames), "300x50");
  t.same(frames.at(-1), { kind: "exited", exitCode: 50 });
  await client.close();
  await serving;
});

t.test("a client disconnect ends the command", async (t) => {
  for (const disconnect of ["close", "break"] as const) {
    const gone = Promise.withResolvers<void>();
    const { web, connect } = await start(t, {
      command: (command) => command.closed.addEventListener("abort", () => gone.resolve()),
    });
    const { client, serve, pair } = connect();
    const serving = serve(exec(web.id));
    t.same(await client.next(), { kind: "ready" });
    if (disconnect === "close") await pair.opener.close();
    else pair.fail(new Error("the client lost its power"));
    await gone.promise;
    await serving;
    await client.close();
    t.pass(disconnect);
  }
});

t.test("a stalled reader blocks the command, and no output is lost", async (t) => {
  const total = 4_000_000;
  let printed = 0;
  const { web, connect } = await start(t, {
    command: ({ print, exit }) => {
      const printAll = async () => {
        for (; printed < total; printed += 50_000) await print("stdout", "x".repeat(50_000));
        exit(0);
      };
      void printAll();
    },
  });
  const { client, serve } = connect();
  const serving = serve(exec(web.id));
  t.same(await client.next(), { kind: "ready" });
  for (let turn = 0; turn < 1_000; turn += 1) await new Promise(setImmediate);
  t.ok(printed < total / 2, `${printed} bytes were printed without a reader`);
  t.equal(text(await readRemaining(client)).length, total);
  await client.close();
  await serving;
});

t.test("an input error is sent to the client, and ends the command", async (t) => {
  const gone = Promise.withResolvers<void>();
  const { web, n1, n2, connect } = await start(t, {
    command: ({ onInput, closed: signal }) => {
      signal.addEventListener("abort", () => gone.resolve());
      onInput(() => Promise.reject(new Error("its input broke")));
    },
  });
  for (const node of [n2, n1]) {
    const { client, serve } = connect(node);
    const serving = serve(exec(web.id));
    t.same(await client.next(), { kind: "ready" });
    await client.send({ kind: "input", bytes: Buffer.from("hello") }, { signal });
    t.match(await client.next(), { kind: "error", message: /its input broke/ });
    await gone.promise;
    await client.close();
    await serving;
  }
});

t.test("losing the node during a command sends an unreachable error", async (t) => {
  const { hub, web, connect } = await start(t, { command: () => undefined });
  const { client, serve } = connect();
  const serving = serve(exec(web.id));
  t.same(await client.next(), { kind: "ready" });
  hub.cut(nodeId("n1"), nodeId("n2"));
  t.match(await client.next(), { kind: "error", code: "unreachable", message: /node n2 was lost/ });
  await client.close();
  await serving;
});

t.test("close waits for a slow reader only while it sends heartbeats", async (t) => {
  // A wide margin, so that a busy test host causes no timeout.
  const timing = { heartbeatIntervalMs: 20, heartbeatTimeoutMs: 1_500 };
  for (const sendsHeartbeats of [true, false]) {
    const pair = memoryStreamPair(nodeId("client"), nodeId("n2"), async () => undefined);
    const server = new ExecLink(pair.acceptor, clock, timing);
    const client = new ExecLink(pair.opener, clock, {
      ...timing,
      ...(sendsHeartbeats ? {} : { heartbeatIntervalMs: 3_600_000 }),
    });
    await server.send({ kind: "output", stream: "stdout", bytes: Buffer.from("last") }, { signal });
    await server.send({ kind: "exited", exitCode: 3 }, { signal });
    const closing = server.close();
    let isClosed = false;
    void closing.then(() => {
      isClosed = true;
    });
    if (!sendsHeartbeats) {
      await closing;
      client.abort(new Error("done"));
      continue;
    }
    await clock.sleep(2 * timing.heartbeatTimeoutMs, { signal });
    t.notOk(isClosed);
    const frames = await readRemaining(client);
    t.equal(text(frames), "last");
    t.same(frames.at(-1), { kind: "exited", exitCode: 3 });
    await client.close();
    await closing;
  }
});

t.test("a client without heartbeats times out", async (t) => {
  const gone = Promise.withResolvers<void>();
  const { web, n2 } = await start(t, {
    timing: { heartbeatIntervalMs: 20, heartbeatTimeoutMs: 100 },
    command: (command) => command.closed.addEventListener("abort", () => gone.resolve()),
  });
  // The client sends nothing more, as after a power loss.
  const pair = memoryStreamPair(nodeId("client"), nodeId("n2"), async () => undefined);
  const link = new ExecLink(pair.acceptor, clock, {
    heartbeatIntervalMs: 20,
    heartbeatTimeoutMs: 100,
  });
  const serving = n2.router.open(exec(web.id), link, { signal });
  await gone.promise;
  await serving;
  t.pass("the command was ended");
});

t.test("an idle command keeps running while both sides send heartbeats", async (t) => {
  const timing = { heartbeatIntervalMs: 20, heartbeatTimeoutMs: 1_000 };
  const { web, connect } = await start(t, {
    timing,
    command: ({ exit }) =>
      void clock.sleep(timing.heartbeatTimeoutMs * 1.5, { signal }).then(() => exit(3)),
  });
  const { client, serve } = connect();
  const serving = serve(exec(web.id));
  t.same((await readRemaining(client)).at(-1), { kind: "exited", exitCode: 3 });
  await client.close();
  await serving;
});

t.test("invalid requests are rejected with a code and a message", async (t) => {
  const { web, container, host, state, connect } = await start(t, {
    command: () => undefined,
    maxServed: 1,
  });
  const refusalOf = async (execRequest: ExecSessionRequest) => {
    const { client, serve } = connect();
    const serving = serve(execRequest);
    const frame = await client.next();
    await client.close();
    await serving;
    return frame;
  };
  t.match(await refusalOf(exec(task({}).id)), { code: "not_found", message: /Task \S+ not found/ });
  t.match(await refusalOf(exec(web.id, { container: "side" })), {
    code: "not_found",
    message: /Task web\.1 has no container "side", only "web"/,
  });
  const { client, serve } = connect();
  const serving = serve(exec(web.id, { container: "web" }));
  t.same(await client.next(), { kind: "ready" });
  t.match(await refusalOf(exec(web.id)), {
    code: "busy",
    message: /Node n2 has reached its limit of 1 concurrent command/,
  });
  await client.close();
  await serving;
  host.crash(container, 1);
  t.match(await refusalOf(exec(web.id)), { code: "conflict", message: /no running container/ });
  state.set({ ...state.get(), tasks: new Map([[web.id, { ...web, nodeId: nodeId("n3") }]]) });
  t.match(await refusalOf(exec(web.id)), { code: "unreachable" });
});

t.test("a peer stream that does not start with a request is aborted", async (t) => {
  const { n1 } = await start(t);
  const stream = await n1.network.openStream(nodeId("n2"), "/skein/console/1", { signal });
  await stream.send(Uint8Array.of(0x06), { signal });
  await stream.send(Uint8Array.of(0x02, 1, 2), { signal });
  await t.rejects(async () => {
    for await (const frame of stream.frames()) t.equal(frame[0], 0x16);
  });
});

t.test("attach reports a start failure with the shell's exit code", async (t) => {
  const attach = { kind: "attach", stdin: false } as const;
  for (const [message, exitCode] of [
    ['exec: "nothing": executable file not found in $PATH', 127],
    ['exec: "/etc": permission denied', 126],
    ["The image nobody/nothing cannot be pulled.", undefined],
  ] as const) {
    const { web, state, n2, connect } = await start(t);
    n2.runtime.attach = () => new Promise<never>(() => undefined); // The image is still being pulled.
    const { client, serve } = connect();
    const serving = serve({ ...attach, taskId: web.id });
    const firstFrame = client.next();
    await new Promise(setImmediate);
    const result = { outcome: "failed", message, atMs: 0 } as const;
    state.set({ ...state.get(), tasks: new Map([[web.id, { ...web, result }]]) });
    t.match(await firstFrame, { kind: "error", message, exitCode });
    await client.close();
    await serving;
  }
});

t.test("exec in a pod uses the main container, or the named one", async (t) => {
  const { web, state, n2, connect } = await start(t, {
    command: ({ request, print, exit }) =>
      void print("stdout", request.argv.join()).then(() => exit(0)),
  });
  const other = { ...serviceSpec({}).template, name: "side", role: "companion" } as const;
  const pod = { main: "app", others: [other] };
  const spec = serviceSpec({ template: { ...serviceSpec({}).template, pod } });
  const services = applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }]).services;
  state.set({ ...state.get(), services });
  const opened: string[] = [];
  for (const name of ["app", "side"]) {
    const request = containerRequest(taskTemplate({ image: name }));
    const labels = { ...request.labels, [containerLabels.container]: name };
    await n2.runtime.run({ ...request, taskId: web.id, name, labels }, { signal });
  }
  const first = (await n2.runtime.list({ signal })).find(
    ({ labels }) => labels["skein.container"] === undefined,
  );
  await n2.runtime.remove(first?.id ?? "", { signal });
  const open = n2.runtime.openExec.bind(n2.runtime);
  n2.runtime.openExec = async (id, request, options) => {
    const found = (await n2.runtime.list(options)).find((each) => each.id === id);
    opened.push(found?.labels[containerLabels.container] ?? "");
    return await open(id, request, options);
  };
  for (const container of [undefined, "side", "app"]) {
    const { client, serve } = connect();
    const serving = serve(exec(web.id, container === undefined ? {} : { container }));
    t.match((await readRemaining(client)).at(-1), { kind: "exited" });
    await client.close();
    await serving;
  }
  t.strictSame(opened, ["app", "side", "app"]);
  const { client, serve } = connect();
  const serving = serve(exec(web.id, { container: "none" }));
  t.match(await client.next(), { code: "not_found", message: /only "app", "side"/ });
  await client.close();
  await serving;
});

t.test("cp and port-forward name a node that does not serve their protocol", async (t) => {
  const { hub, state, web, connect } = await start(t);
  const old = hub.join(nodeId("n3"));
  t.teardown(() => old[Symbol.asyncDispose]());
  old.handleStream(
    "/skein/console/1",
    async () => void t.fail("the other protocol must not receive the request"),
  );
  state.set({ ...state.get(), tasks: new Map([[web.id, { ...web, nodeId: old.self }]]) });
  for (const execRequest of [
    { kind: "stat", path: "/" },
    { kind: "connect", port: 80 },
  ] as const) {
    const { client, serve } = connect();
    const serving = serve({ ...execRequest, taskId: web.id, stdin: false });
    t.match(await client.next(), { kind: "error", message: /^Node n3 .* needs an upgrade/ });
    await client.close();
    await serving;
  }
});
