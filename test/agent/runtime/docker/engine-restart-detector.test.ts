import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { RuntimeError } from "../../../../src/agent/runtime/errors.ts";
import type { Container } from "../../../../src/agent/runtime/index.ts";
import { EngineRestartDetector } from "../../../../src/agent/runtime/io/docker/engine-restart-detector.ts";
import { silentLogger, taskId } from "../../../../src/lib/index.ts";

const { signal } = new AbortController();

/** Starts a fake engine that serves its bridge id and live-restore setting. */
async function startEngine(t: Test, { hasLiveRestore = false } = {}) {
  // Not tap's directory, which is too long for a socket path.
  const folder = await mkdtemp(join(tmpdir(), "skein-"));
  t.teardown(() => rm(folder, { recursive: true }));
  const socketPath = join(folder, "engine.sock");
  const engine = { bridge: "b1", hasLiveRestore };
  const open = async () => {
    const server = createServer(({ url }, response) => {
      const networks = [{ Name: "bridge", Id: engine.bridge }];
      const info = { LiveRestoreEnabled: engine.hasLiveRestore };
      response.end(JSON.stringify(url?.startsWith("/info") ? info : networks));
    });
    await new Promise<void>((resolve) => server.listen(socketPath, resolve));
    return server;
  };
  let server = await open();
  const close = () => new Promise((resolve) => server.close(resolve));
  t.teardown(() => close());
  const file = join(folder, "notes", "engine.json");
  return {
    socketPath,
    /** Creates a detector as a restarted daemon would, from the same file. */
    createDetector: () => new EngineRestartDetector({ socketPath, file, logger: silentLogger }),
    stop: close,
    start: async ({ bridge = engine.bridge, hasLiveRestore = false } = {}) => {
      Object.assign(engine, { bridge, hasLiveRestore });
      server = await open();
    },
  };
}

function container(id: string, finishedAtMs?: number): Container {
  const state: Container["state"] =
    finishedAtMs === undefined
      ? { kind: "running", startedAtMs: 1 }
      : { kind: "exited", exitCode: 0, finishedAtMs, isOomKilled: false, error: "" };
  return { id, taskId: taskId(id), labels: {}, state, endpoints: [], hostPorts: [] };
}

async function listInterrupted(detector: EngineRestartDetector, containers: readonly Container[]) {
  const classified = await detector.classifyExits(containers, { signal });
  return classified.flatMap(({ id, state }) =>
    state.kind === "exited" && state.isInterrupted === true ? id : [],
  );
}

t.test("distinguishes exits caused by an engine restart from normal exits", async (t) => {
  const engine = await startEngine(t);
  const detector = engine.createDetector();
  t.strictSame(await listInterrupted(detector, [container("a", 5), container("b")]), []);
  await engine.stop();
  detector.markDisconnected();
  const duringShutdown = detector.classifyExits([container("a", 5), container("b", 9)], { signal });
  await t.rejects(
    duringShutdown,
    { code: "engine_unreachable" },
    "exits cannot be classified during the shutdown",
  );
  await engine.start({ bridge: "b2" });
  const ended = [container("a", 5), container("b", 9)];
  t.strictSame(await listInterrupted(detector, ended), ["b"]);
  t.strictSame(
    await listInterrupted(engine.createDetector(), ended),
    ["b"],
    "the result survives a daemon restart",
  );
  const again = [container("a", 5), container("b", 20)];
  t.strictSame(
    await listInterrupted(detector, again),
    [],
    "a later exit of the same container is a normal one",
  );
});

t.test("a stale listing from the old engine hides no interruption", async (t) => {
  const engine = await startEngine(t);
  const detector = engine.createDetector();
  await listInterrupted(detector, [container("a"), container("b"), container("c")]);
  await engine.stop();
  await engine.start({ bridge: "b2" });
  const halfway = [container("a", 5), container("b"), container("c")];
  t.strictSame(await listInterrupted(detector, halfway), ["a"]);
  const ended = [container("a", 5), container("b", 6), container("c", Date.now() + 1_000)];
  t.strictSame(await listInterrupted(detector, ended), ["a", "b"], "c exited under the new engine");
});

t.test("detects an engine restart that happened while the daemon was down", async (t) => {
  const engine = await startEngine(t);
  t.strictSame(
    await listInterrupted(engine.createDetector(), [container("a", 5), container("b")]),
    [],
  );
  await engine.stop();
  await engine.start({ bridge: "b2" });
  const ended = [container("a", 5), container("b", 9)];
  t.strictSame(await listInterrupted(engine.createDetector(), ended), ["b"]);
});

t.test("with live restore, exits during an engine outage are normal exits", async (t) => {
  const engine = await startEngine(t);
  const detector = engine.createDetector();
  t.strictSame(await listInterrupted(detector, [container("a"), container("b")]), []);
  await engine.stop();
  detector.markDisconnected();
  await engine.start({ hasLiveRestore: true });
  t.strictSame(await listInterrupted(detector, [container("a"), container("b", 9)]), []);
  await engine.stop();
  detector.markDisconnected();
  await engine.start({ bridge: "b2", hasLiveRestore: true }); // A new bridge, since no container was running.
  t.strictSame(await listInterrupted(detector, [container("a", 12), container("b", 9)]), []);
});

for (const hasLiveRestore of [true, false]) {
  t.test(`the restart that sets live-restore to ${hasLiveRestore} interrupts`, async (t) => {
    const engine = await startEngine(t, { hasLiveRestore: !hasLiveRestore });
    await listInterrupted(engine.createDetector(), [container("a")]);
    await engine.stop();
    await engine.start({ bridge: "b2", hasLiveRestore });
    t.strictSame(await listInterrupted(engine.createDetector(), [container("a", 9)]), ["a"]);
  });
}

t.test("an error during an engine shutdown becomes engine_unreachable", async (t) => {
  const engine = await startEngine(t);
  const detector = engine.createDetector();
  await detector.classifyExits([], { signal });
  const refused = new RuntimeError("invalid_request", "no such file or directory");
  t.equal(
    await detector.classifyError(refused, { signal }),
    refused,
    "a healthy engine's error is kept",
  );
  await engine.stop();
  t.match(await detector.classifyError(refused, { signal }), { code: "engine_unreachable" });
  await engine.start({ bridge: "b2" });
  t.match(
    await detector.classifyError(refused, { signal }),
    { code: "engine_unreachable" },
    "even if the engine is already back",
  );
  detector.markDisconnected();
  await detector.classifyExits([], { signal });
  t.equal(
    await detector.classifyError(refused, { signal }),
    refused,
    "the new engine's error is kept",
  );
});
