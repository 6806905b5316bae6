import { connect } from "node:net";
import type { Test } from "tap";
import {
  type Container,
  type ContainerLogLine,
  type ContainerRequest,
  type ContainerRuntime,
  containerLabels,
  formatEngineName,
  type MemoryProcess,
  makeContainerLabels,
} from "../../../src/agent/runtime/index.ts";
import { nodeId, randomName, serviceKey, taskId } from "../../../src/lib/index.ts";
import { systemRandom } from "../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";

/** Unique per test run, so that runs on the same engine do not interfere. */
export const contractOwner = {
  nodeId: nodeId("contract-node"),
  clusterId: `contract-${randomName(systemRandom, 8)}`,
};

/** A runtime under test, with its fixtures. */
export type ContractHarness = AsyncDisposable & {
  readonly runtime: ContainerRuntime;
  /** Simulates a daemon restart: closes the runtime and opens another on the same host. */
  reopen(): Promise<ContainerRuntime>;
  /** An image with `sh`. */
  readonly image: string;
  readonly missingImage: string;
  /** A server on TCP port 8080. Absent for simulated runtimes. */
  readonly server?: Partial<TaskTemplate>;
  /** Sends SIGKILL without going through the runtime. */
  killFromOutside(container: Container): Promise<void>;
  removeFromOutside(container: Container): Promise<void>;
};

const memoryRuns = new Map<string, number>();

/** More output than the buffers between the engine and a reader hold. */
const verboseLines = 9_000;
const verboseText = "x".repeat(200);

/** The test programs, each as a shell script and as a {@link MemoryProcess}. */
const programs = {
  graceful: {
    script:
      "trap 'echo bye; exit 3' TERM; trap 'exit 4' USR1; echo ready; while :; do sleep 1 & wait $!; done",
    run(self: MemoryProcess) {
      self.onSignal((signal) => {
        if (signal === "SIGTERM") self.print("stdout", "bye");
        self.exit(signal === "SIGTERM" ? 3 : 4);
      });
      self.print("stdout", "ready");
    },
  },
  ignoresTerm: {
    script: "trap '' TERM; echo ready; while :; do sleep 1; done",
    run(self: MemoryProcess) {
      self.onSignal(() => undefined);
      self.print("stdout", "ready");
    },
  },
  failing: {
    script: "echo one; echo two; echo three; echo oops >&2; exit 7",
    run(self: MemoryProcess) {
      for (const text of ["one", "two", "three"]) self.print("stdout", text);
      self.print("stderr", "oops");
      self.exit(7);
    },
  },
  verbose: {
    script: `i=0; while [ $i -lt ${verboseLines} ]; do echo ${verboseText}; i=$((i+1)); done`,
    run(self: MemoryProcess) {
      for (let line = 0; line < verboseLines; line += 1) self.print("stdout", verboseText);
      self.exit(0);
    },
  },
  countsRuns: {
    script: 'echo run >>runs; echo "run $(($(wc -l <runs)))"; exit 7',
    run(self: MemoryProcess) {
      const runs = (memoryRuns.get(self.containerId) ?? 0) + 1;
      memoryRuns.set(self.containerId, runs);
      self.print("stdout", `run ${runs}`);
      self.exit(7);
    },
  },
} as const;

/** Simulates the contract's scripts on an in-memory host. */
export function runContractProgram(self: MemoryProcess): void {
  if (self.request.template.entrypoint?.[0] === "env") {
    for (const [name, value] of Object.entries(self.request.template.environment)) {
      self.print("stdout", `${name}=${value}`);
    }
    self.exit(0);
  }
  const script = self.request.template.command?.[0];
  for (const program of Object.values(programs)) if (program.script === script) program.run(self);
}

export function taskTemplate(overrides: Partial<TaskTemplate>): TaskTemplate {
  return {
    image: "none",
    environment: {},
    labels: {},
    exposedPorts: [],
    hostPorts: [],
    mounts: [],
    init: false,
    readOnlyRoot: false,
    capAdd: [],
    capDrop: [],
    limits: {},
    reservations: {},
    restart: { condition: "any", delayMs: 0, windowMs: 0 },
    stopGracePeriodMs: 10_000,
    ...overrides,
  };
}

export function containerRequest(template: TaskTemplate): ContainerRequest {
  const task = taskId(randomName(systemRandom, 12));
  const service = serviceKey("contract", "web");
  return {
    taskId: task,
    name: `skein-contract-${task}`,
    template,
    labels: makeContainerLabels({
      ...contractOwner,
      taskId: task,
      service,
      slot: 1,
      revision: 1,
      restarts: 0,
    }),
  };
}

/** Returns the request that restarts a container, as the agent makes it. */
export function restartRequest(
  request: ContainerRequest,
  id: string,
  restarts: number,
): ContainerRequest {
  const labels = { ...request.labels, [containerLabels.restarts]: String(restarts) };
  return { ...request, labels, name: formatEngineName(labels), reuseId: id };
}

/** Lists after every event until the container matches. Rejects when the signal aborts. */
export async function waitForContainer(
  runtime: ContainerRuntime,
  id: string,
  matches: (container: Container | undefined) => boolean,
  signal: AbortSignal,
): Promise<Container | undefined> {
  for (;;) {
    const event = Promise.withResolvers<void>();
    const unsubscribe = runtime.subscribe(() => event.resolve()); // Subscribe before listing, so that no change is missed.
    const abort = () => event.reject(new Error("timed out waiting for the container's state"));
    signal.addEventListener("abort", abort, { once: true });
    try {
      const container = (await runtime.list({ signal })).find((each) => each.id === id);
      if (matches(container)) return container;
      await event.promise;
    } finally {
      unsubscribe();
      signal.removeEventListener("abort", abort);
    }
  }
}

export async function collect(
  lines: AsyncIterable<ContainerLogLine>,
): Promise<readonly ContainerLogLine[]> {
  const collected: ContainerLogLine[] = [];
  for await (const line of lines) collected.push(line);
  return collected;
}

const isExited = (container: Container | undefined) => container?.state.kind === "exited";

/** The contract of every {@link ContainerRuntime}. */
export async function containerRuntimeContract(
  t: Test,
  makeHarness: () => Promise<ContractHarness>,
): Promise<void> {
  const harness = await makeHarness();
  let runtime = harness.runtime;
  const signal = AbortSignal.timeout(90_000);
  const shortTimeout = () => AbortSignal.any([signal, AbortSignal.timeout(15_000)]);
  t.teardown(async () => {
    const teardownSignal = AbortSignal.timeout(20_000);
    for (const { id } of await runtime.list({ signal: teardownSignal })) {
      await runtime.remove(id, { signal: teardownSignal });
    }
    await harness[Symbol.asyncDispose]();
  });

  const shell = (program: keyof typeof programs, overrides: Partial<TaskTemplate> = {}) =>
    containerRequest(
      taskTemplate({
        image: harness.image,
        entrypoint: ["sh", "-c"],
        command: [programs[program].script],
        ...overrides,
      }),
    );
  /** Waits for the program's first line, after which its traps are set. */
  const whenReady = async (id: string) => {
    for await (const _line of runtime.logs(id, { follow: true, signal: shortTimeout() })) return;
  };
  const exitCodeOf = async (id: string) => {
    const container = await waitForContainer(runtime, id, isExited, shortTimeout());
    return container?.state.kind === "exited" ? container.state.exitCode : undefined;
  };

  await t.test("reports the host's capacity and platform", async (t) => {
    const info = await runtime.info({ signal });
    t.ok(info.cpuMillis >= 1000 && info.memoryBytes > 2 ** 20 && info.version.length > 0);
    t.match(info.arch, /^(amd64|arm64)$/);
  });

  await t.test("runs a container and lists it with its task and labels", async (t) => {
    const request = shell("graceful", {
      labels: { team: "birds", [containerLabels.taskId]: "forged" },
    });
    const startedAfterMs = Date.now() - 2_000;
    await runtime.ensureImage(request.template.image, { signal });
    const id = await runtime.run(request, { signal });
    const container = await waitForContainer(
      runtime,
      id,
      (each) => each !== undefined,
      shortTimeout(),
    );
    t.equal(container?.taskId, request.taskId);
    t.match(container?.labels, { ...request.labels, team: "birds" });
    t.equal(container?.state.kind, "running");
    const startedAtMs = container?.state.kind === "running" ? container.state.startedAtMs : 0;
    t.ok(startedAtMs > startedAfterMs && startedAtMs <= Date.now(), "the start time is set");
  });

  await t.test("stops with SIGTERM by default, and reports the exit code", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    await whenReady(id);
    await runtime.stop(id, { graceMs: 10_000, signal });
    t.equal(await exitCodeOf(id), 3);
  });

  await t.test("stops with the requested signal", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    await whenReady(id);
    await runtime.stop(id, { graceMs: 10_000, stopSignal: "SIGUSR1", signal });
    t.equal(await exitCodeOf(id), 4);
  });

  await t.test("stops with the template's signal", async (t) => {
    const id = await runtime.run(shell("graceful", { stopSignal: "SIGUSR1" }), { signal });
    await whenReady(id);
    await runtime.stop(id, { graceMs: 10_000, signal });
    t.equal(await exitCodeOf(id), 4);
  });

  await t.test(
    "kills a container that ignores the signal, only after the grace period",
    async (t) => {
      const id = await runtime.run(shell("ignoresTerm"), { signal });
      await whenReady(id);
      const beginMs = performance.now();
      await runtime.stop(id, { graceMs: 400, signal });
      t.ok(performance.now() - beginMs >= 390, "the grace period elapsed");
      t.equal(await exitCodeOf(id), 137);
    },
  );

  await t.test("stop and remove succeed for a stopped or missing container", async (t) => {
    const id = await runtime.run(shell("failing"), { signal });
    t.equal(await exitCodeOf(id), 7);
    await runtime.stop(id, { graceMs: 1_000, signal });
    await runtime.remove(id, { signal });
    await runtime.remove(id, { signal });
    await runtime.stop(id, { graceMs: 1_000, signal });
    t.notOk((await runtime.list({ signal })).some((container) => container.id === id));
  });

  /** Builds the request that restarts a container with this restart count. */
  await t.test("restarts a container with its files and logs", async (t) => {
    const request = shell("countsRuns");
    const id = await runtime.run(
      { ...request, name: formatEngineName(request.labels) },
      { signal },
    );
    t.equal(await exitCodeOf(id), 7);
    for (const restarts of [1, 2]) {
      t.equal(await runtime.run(restartRequest(request, id, restarts), { signal }), id);
      t.equal(await exitCodeOf(id), 7);
    }
    const lines = await collect(runtime.logs(id, { follow: false, signal: shortTimeout() }));
    t.strictSame(
      lines.map(({ text }) => text),
      ["run 1", "run 2", "run 3"],
    );
    runtime = await harness.reopen();
    const found = (await runtime.list({ signal })).find((container) => container.id === id);
    t.equal(
      found?.labels[containerLabels.restarts],
      "2",
      "the restart count survives a daemon restart",
    );
  });

  await t.test(
    "a restart keeps a container that is already running, and recreates a missing one",
    async (t) => {
      const request = shell("graceful");
      const id = await runtime.run(request, { signal });
      const before = (await runtime.list({ signal })).find((container) => container.id === id);
      t.equal(await runtime.run(restartRequest(request, id, 1), { signal }), id);
      const after = (await runtime.list({ signal })).find((container) => container.id === id);
      t.equal(after?.labels[containerLabels.restarts], "1");
      t.strictSame(after?.state, before?.state);
      await runtime.remove(id, { signal });
      const next = await runtime.run(restartRequest(request, id, 1), { signal });
      t.not(next, id);
      await runtime.remove(next, { signal });
    },
  );

  await t.test("neither starts nor restarts a container if mayStart rejects", async (t) => {
    const request = shell("countsRuns");
    const states = async () =>
      (await runtime.list({ signal }))
        .filter(({ taskId }) => taskId === request.taskId)
        .map(({ state }) => state.kind);
    const mayStart = async () => {
      t.notOk((await states()).includes("running"));
      throw new Error("start denied");
    };
    await t.rejects(runtime.run(request, { mayStart, signal }), /start denied/);
    t.strictSame(await states(), []);
    const id = await runtime.run(request, { mayStart: async () => undefined, signal });
    t.equal(await exitCodeOf(id), 7);
    await t.rejects(
      runtime.run(restartRequest(request, id, 1), { mayStart, signal }),
      /start denied/,
    );
    const lines = await collect(runtime.logs(id, { follow: false, signal: shortTimeout() }));
    t.strictSame(
      lines.map(({ text }) => text),
      ["run 1"],
    );
  });

  await t.test("a failed restart keeps the logs, and the next start succeeds", async (t) => {
    const published = 20_000 + Math.floor(systemRandom.next() * 10_000);
    const port = { target: 80, published, protocol: "tcp", mode: "host", appProtocol: "auto" };
    const hostPorts = [port] as TaskTemplate["hostPorts"];
    const request = shell("countsRuns", { hostPorts });
    const id = await runtime.run(request, { signal });
    t.equal(await exitCodeOf(id), 7);
    const other = await runtime.run(shell("graceful", { hostPorts }), { signal });
    await t.rejects(runtime.run(restartRequest(request, id, 1), { signal }), {
      code: "port_in_use",
    });
    const lines = await collect(
      runtime.logs(id, { follow: false, tail: 1, signal: shortTimeout() }),
    );
    t.equal(lines[0]?.text, "run 1");
    await runtime.remove(other, { signal });
    t.equal(await exitCodeOf(await runtime.run(restartRequest(request, id, 2), { signal })), 7);
  });

  await t.test("remove with onlyIfStopped keeps a running container", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    await t.rejects(runtime.remove(id, { onlyIfStopped: true, signal }), { code: "still_running" });
    const left = (await runtime.list({ signal })).find((container) => container.id === id);
    t.equal(left?.state.kind, "running");
    await runtime.stop(id, { graceMs: 5_000, signal });
    await runtime.remove(id, { onlyIfStopped: true, signal });
    t.notOk((await runtime.list({ signal })).some((container) => container.id === id));
  });

  await t.test("removes a running container", async (t) => {
    const id = await runtime.run(shell("ignoresTerm"), { signal });
    await runtime.remove(id, { signal });
    t.notOk((await runtime.list({ signal })).some((container) => container.id === id));
  });

  await t.test("a missing image fails with image_not_found and leaves no container", async (t) => {
    const { missingImage: image } = harness;
    const before = (await runtime.list({ signal })).length;
    await t.rejects(runtime.ensureImage(image, { signal }), { code: "image_not_found" });
    await t.rejects(runtime.run(containerRequest(taskTemplate({ image })), { signal }), {
      code: "image_not_found",
    });
    t.equal((await runtime.list({ signal })).length, before);
  });

  await t.test("a cancelled start leaves no container", async (t) => {
    const before = (await runtime.list({ signal })).length;
    const abandon = new AbortController();
    const starting = runtime.run(shell("graceful"), { signal: abandon.signal });
    abandon.abort(new Error("cancelled by the test"));
    const id = await starting.catch(() => undefined);
    if (id !== undefined) await runtime.remove(id, { signal }); // The start won the race.
    t.equal((await runtime.list({ signal })).length, before);
  });

  await t.test("rejects a duplicate name", async (t) => {
    const request = shell("graceful");
    const id = await runtime.run(request, { signal });
    await t.rejects(runtime.run(request, { signal }), { code: "invalid_request" });
    const containers = await runtime.list({ signal });
    t.equal(containers.find((container) => container.id === id)?.state.kind, "running");
  });

  await t.test("a host port is bound, reported, and refused to a second container", async (t) => {
    const published = 20_000 + Math.floor(systemRandom.next() * 10_000);
    const hostPorts = [
      { target: 80, published, protocol: "tcp", mode: "host", appProtocol: "auto" },
      { target: 81, protocol: "tcp", mode: "host", appProtocol: "auto" },
    ] as const;
    const id = await runtime.run(shell("graceful", { hostPorts: [...hostPorts] }), { signal });
    const container = await waitForContainer(
      runtime,
      id,
      (each) => each !== undefined,
      shortTimeout(),
    );
    t.match(container?.hostPorts[0], { target: 80, hostPort: published, protocol: "tcp" });
    t.ok((container?.hostPorts[1]?.hostPort ?? 0) > 0, "a free port was assigned");
    const before = (await runtime.list({ signal })).length;
    const second = shell("graceful", { hostPorts: [hostPorts[0]] });
    await t.rejects(runtime.run(second, { signal }), {
      code: "port_in_use",
      message: new RegExp(String(published)),
    });
    t.equal((await runtime.list({ signal })).length, before);
    await runtime.remove(id, { signal });
  });

  await t.test(
    "exposed ports are reachable at the endpoints while the container runs",
    async (t) => {
      const id = await runtime.run(
        containerRequest(
          taskTemplate({ image: harness.image, exposedPorts: [8080, 9090], ...harness.server }),
        ),
        { signal },
      );
      const container = await waitForContainer(
        runtime,
        id,
        (each) => each !== undefined,
        shortTimeout(),
      );
      t.same(
        container?.endpoints.map(({ target }) => target),
        [8080, 9090],
      );
      const endpoint = container?.endpoints[0];
      if (harness.server !== undefined && endpoint !== undefined) {
        t.equal(await connects(endpoint, shortTimeout()), true);
      }
      await runtime.stop(id, { graceMs: 0, signal });
      const stopped = await waitForContainer(runtime, id, isExited, shortTimeout());
      t.same(stopped?.endpoints, []);
    },
  );

  await t.test("a container that shares another's network has no ports of its own", async (t) => {
    const owner = await runtime.run(shell("graceful", { exposedPorts: [8080] }), { signal });
    const request = { ...shell("graceful", { exposedPorts: [9090] }), networkOf: owner };
    const sidecar = await runtime.run(request, { signal });
    const found = await waitForContainer(
      runtime,
      sidecar,
      (each) => each !== undefined,
      shortTimeout(),
    );
    matchWhole(t, found, { state: { kind: "running" }, endpoints: [], hostPorts: [] });
    const targets = (await runtime.list({ signal })).find(({ id }) => id === owner)?.endpoints;
    matchWhole(t, targets, [{ target: 8080 }]);
    await runtime.remove(owner, { signal });
    const before = (await runtime.list({ signal })).length;
    const late = { ...shell("graceful"), networkOf: owner };
    await t.rejects(runtime.run(late, { signal }), { code: /^(invalid_request|engine_failed)$/ });
    t.equal((await runtime.list({ signal })).length, before, "no container is left");
    await runtime.remove(sidecar, { signal });
  });

  await t.test("notifies subscribers of a crash", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    await whenReady(id);
    const container = await waitForContainer(
      runtime,
      id,
      (each) => each !== undefined,
      shortTimeout(),
    );
    if (container === undefined) throw new Error("it is not listed");
    await harness.killFromOutside(container);
    t.equal(await exitCodeOf(id), 137);
  });

  await t.test("notifies subscribers of an external removal", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    await whenReady(id);
    const container = await waitForContainer(
      runtime,
      id,
      (each) => each !== undefined,
      shortTimeout(),
    );
    if (container === undefined) throw new Error("it is not listed");
    await harness.removeFromOutside(container);
    t.equal(
      await waitForContainer(runtime, id, (each) => each === undefined, shortTimeout()),
      undefined,
    );
  });

  await t.test("does not notify after unsubscribing", async (t) => {
    let calls = 0;
    runtime.subscribe(() => {
      calls += 1;
    })();
    const id = await runtime.run(shell("failing"), { signal });
    await exitCodeOf(id);
    t.equal(calls, 0);
  });

  await t.test("logs returns every line with its stream and time", async (t) => {
    const id = await runtime.run(shell("failing"), { signal });
    await exitCodeOf(id);
    const lines = await collect(runtime.logs(id, { follow: false, signal: shortTimeout() }));
    const linesOn = (stream: ContainerLogLine["stream"]) =>
      lines.filter((line) => line.stream === stream).map(({ text }) => text);
    t.same(linesOn("stdout"), ["one", "two", "three"]);
    t.same(linesOn("stderr"), ["oops"]);
    t.ok(lines.every(({ timeMs }) => Math.abs(Date.now() - timeMs) < 60_000));
  });

  await t.test("a log that the removal hook opens can be read after the removal", async (t) => {
    const id = await runtime.run(shell("verbose"), { signal });
    await exitCodeOf(id);
    const lines = runtime.logs(id, { follow: false, tail: 10_000, signal })[Symbol.asyncIterator]();
    runtime.setRemovalHook?.(async (container) => {
      if (container.id === id && container.state.kind === "exited") await lines.next();
    });
    await runtime.remove(id, { signal });
    const rest = await collect({ [Symbol.asyncIterator]: () => lines });
    t.equal(rest.length, verboseLines - 1);
  });

  await t.test("logs honours tail", async (t) => {
    const id = await runtime.run(shell("failing"), { signal });
    await exitCodeOf(id);
    t.equal((await collect(runtime.logs(id, { follow: false, tail: 2, signal }))).length, 2);
    t.equal((await collect(runtime.logs(id, { follow: false, tail: 0, signal }))).length, 0);
  });

  await t.test("followed logs continue until the container exits", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    const texts: string[] = [];
    for await (const { stream, text } of runtime.logs(id, {
      follow: true,
      signal: shortTimeout(),
    })) {
      if (stream === "stderr") continue; // Shells report signalled children there.
      texts.push(text);
      if (text === "ready") await runtime.stop(id, { graceMs: 5_000, signal });
    }
    t.same(texts, ["ready", "bye"]);
  });

  await t.test("followed logs end on abort and on removal", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    const abandon = new AbortController();
    for await (const { text } of runtime.logs(id, { follow: true, signal: abandon.signal })) {
      t.equal(text, "ready");
      abandon.abort();
    }
    for await (const _line of runtime.logs(id, { follow: true, signal: shortTimeout() })) {
      await runtime.remove(id, { signal });
    }
    t.pass("both ended");
  });

  await t.test("logs of a missing container fail with not_found", async (t) => {
    const reading = collect(runtime.logs("0123456789abcdef", { follow: false, signal }));
    await t.rejects(reading, { code: "not_found" });
  });

  await t.test("during a removal, logs are read or fail with not_found", async (t) => {
    const id = await runtime.run(shell("failing"), { signal });
    await exitCodeOf(id);
    const timeout = shortTimeout();
    async function readUntilFailure() {
      while (!timeout.aborted) await collect(runtime.logs(id, { follow: false, signal: timeout }));
    }
    await Promise.all([
      t.rejects(readUntilFailure(), { code: "not_found" }),
      runtime.remove(id, { signal }),
    ]);
  });

  await t.test("exec returns the exit code and output", async (t) => {
    const id = await runtime.run(shell("graceful"), { signal });
    t.same(await runtime.exec(id, ["sh", "-c", "echo fine; exit 5"], { signal }), {
      exitCode: 5,
      output: "fine\n",
    });
  });

  await t.test("passes environment variables with any name", async (t) => {
    const template = taskTemplate({
      image: harness.image,
      entrypoint: ["env"],
      environment: { GREETING: "hello 'there'", "dotted.name": "us all" },
    });
    const id = await runtime.run(containerRequest(template), { signal });
    t.equal(await exitCodeOf(id), 0);
    const lines = await collect(runtime.logs(id, { follow: false, signal }));
    const texts = lines.map(({ text }) => text);
    t.ok(texts.includes("GREETING=hello 'there'"));
    t.ok(texts.includes("dotted.name=us all"), "a name that shells would drop");
  });

  await t.test("a reopened runtime adopts the containers", async (t) => {
    const survivor = await runtime.run(shell("graceful"), { signal });
    const ended = await runtime.run(shell("failing"), { signal });
    await whenReady(survivor);
    await exitCodeOf(ended);
    const summary = (containers: readonly Container[]) =>
      containers.map(({ id, taskId, labels, state }) => ({ id, taskId, labels, state }));
    const before = summary(await runtime.list({ signal }));
    runtime = await harness.reopen();
    t.strictSame(summary(await runtime.list({ signal })), before);
    await runtime.stop(survivor, { graceMs: 5_000, signal });
    t.equal(await exitCodeOf(survivor), 3, "an adopted container's exit code is reported");
    const lines = await collect(runtime.logs(survivor, { follow: false, signal: shortTimeout() }));
    const printed = lines.filter(({ stream }) => stream === "stdout").map(({ text }) => text);
    t.same(printed, ["ready", "bye"]);
  });
}

/** Retries until the server accepts a connection. */
async function connects(
  { address, port }: { readonly address: string; readonly port: number },
  signal: AbortSignal,
): Promise<boolean> {
  while (!signal.aborted) {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const socket = connect({ host: address, port });
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    const isConnected = await promise;
    socket.destroy();
    if (isConnected) return true;
    await new Promise((next) => setTimeout(next, 50));
  }
  return false;
}
