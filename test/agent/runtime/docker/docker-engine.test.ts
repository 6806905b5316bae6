import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect } from "node:util";
import t from "tap";
import {
  DockerEngine,
  extractEngineMessage,
} from "../../../../src/agent/runtime/io/docker/docker-engine.ts";

t.test("inspecting the HTTP agent does not print the in-flight requests", async (t) => {
  // The path of a socket must be short.
  const directory = mkdtempSync(join(tmpdir(), "skein-"));
  const socketPath = join(directory, "engine.sock");
  const waiting = 8;
  const { promise: allWait, resolve } = Promise.withResolvers<void>();
  let received = 0;
  const server = createServer(() => {
    received += 1;
    if (received === waiting) resolve();
  }).listen(socketPath);
  const engine = await DockerEngine.open(socketPath);
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
    rmSync(directory, { recursive: true });
  });
  const { signal } = new AbortController();
  const calls = Array.from({ length: waiting }, () =>
    engine.call("Cannot get the info", () => engine.docker.info(), { signal }),
  );
  await allWait;

  // The client library does this for every request, even without a debug log.
  const agent: unknown = Reflect.get(engine.docker.modem, "agent");
  const printed = inspect(agent, { showHidden: true, depth: null });
  t.equal(printed, "[Agent]");

  engine[Symbol.dispose]();
  for (const call of calls) await t.rejects(call, { code: "engine_unreachable" });
});

t.test("engine errors keep the missing executable and redact its arguments", async (t) => {
  const cases = [
    [
      'runc create failed: exec: "redis-server --requirepass \\"hunter2\\" -v": executable file not found in $PATH',
      'runc create failed: exec: "redis-server …": executable file not found in $PATH',
    ],
    [
      'exec: "/bin/a --key hunter2": stat /bin/a --key hunter2: no such file or directory: unknown',
      'exec: "/bin/a …": stat /bin/a …: no such file or directory: unknown',
    ],
    [
      "executable file `redis-server --requirepass hunter2` not found",
      "executable file `redis-server …` not found",
    ],
    [
      'exec: "nope": executable file not found in $PATH',
      'exec: "nope": executable file not found in $PATH',
    ],
  ] as const;
  for (const [raw, redacted] of cases) t.equal(extractEngineMessage(new Error(raw)), redacted);
});
