import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { logs } from "../../../src/cli/commands/logs/logs.ts";
import { events } from "../../../src/cli/commands/observe/events.ts";
import { followRollout } from "../../../src/cli/rollout/follow.ts";
import { exitCodeOf } from "../../../src/cli/session/exit-code.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession, serviceView } from "../views.ts";

const main = new URL("../../../src/main.mjs", import.meta.url).pathname;
const entry = {
  time: "",
  namespace: "shop",
  task: "web.1",
  node: "n1",
  stream: "stdout",
  text: "",
};
const nothingYet = { events: [], unreachable: [], isCut: false };

/** Creates a session whose daemon opens a stream and then stops, is killed or continues. */
async function sessionWith(
  t: Test,
  end: "stops" | "is killed" | "continues",
): Promise<{ readonly session: Session; readonly socketPath: string }> {
  // The test directory's path is too long for a socket.
  const directory = mkdtempSync(join(tmpdir(), "skein-cli-"));
  const socketPath = join(directory, "skein.sock");
  const server = createServer(({ url = "" }, response) => {
    if (/^\/v1\/services(?:\?|$)/.test(url)) response.end(JSON.stringify([serviceView()]));
    else if (url.includes("/actions")) response.end(JSON.stringify({ index: 1, changes: [] }));
    else if (end === "stops") response.end();
    else if (end === "is killed") response.write("\n", () => response.destroy());
    else if (url.startsWith("/v1/logs")) response.write(`${JSON.stringify(entry)}\n`);
    else if (url.includes("events")) response.write(`${JSON.stringify(nothingYet)}\n`);
    // A rollout's stream stays open, and has nothing to report.
    else response.flushHeaders();
  });
  server.listen(socketPath);
  await once(server, "listening");
  t.teardown(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  return { session: quietSession(createApiClient(socketTransport(socketPath))), socketPath };
}

async function catchError(work: Promise<unknown>): Promise<unknown> {
  return await work.then(
    () => undefined,
    (error: unknown) => error,
  );
}

t.test("a stream from a killed daemon fails with the daemon's address", async (t) => {
  const { session, socketPath } = await sessionWith(t, "is killed");
  const followed = {
    up: followRollout(session, new Set(["web"]), { namespace: "shop", isUpdate: true }),
    events: events(session, [], { follow: true }),
    logs: logs(session, ["web"], { follow: true }),
  };
  for (const [command, work] of Object.entries(followed)) {
    const failure = await catchError(work);
    t.match(failure, { message: `Lost the connection to the daemon at ${socketPath}` }, command);
    t.equal(exitCodeOf(failure), 9, command);
  }
  t.match(await catchError(followed.up), { message: /was accepted and continues.*another node/ });
});

t.test("a stream from a stopping daemon fails instead of ending normally", async (t) => {
  const { session } = await sessionWith(t, "stops");
  const rollout = followRollout(session, new Set(["web"]), { namespace: "shop", isUpdate: true });
  const stopping = { code: "unreachable", message: /is shutting down.*another node/ };
  await t.rejects(rollout, stopping);
  const expected = { code: "unreachable", message: /is shutting down/ };
  await t.rejects(events(session, [], { follow: true }), expected);
  await t.rejects(logs(session, [], { follow: true }), expected);
});

t.test("Ctrl-C ends a followed stream silently with 130", async (t) => {
  const { socketPath } = await sessionWith(t, "continues");
  for (const command of ["logs", "events"]) {
    const child = spawn(process.execPath, [main, command, "-f", "--host", socketPath]);
    let stderr = "";
    child.stderr.on("data", (text) => {
      stderr += text;
    });
    await once(child.stdout, "data");
    child.kill("SIGINT");
    t.strictSame(await once(child, "close"), [130, null], command);
    t.equal(stderr, "", command);
  }
});

t.test("Ctrl-C ends the wait for a change, and reports that the change continues", async (t) => {
  const { socketPath } = await sessionWith(t, "continues");
  const child = spawn(process.execPath, [main, "restart", "shop/web", "--host", socketPath]);
  let stderr = "";
  child.stderr.on("data", (text) => {
    stderr += text;
  });
  // The first output shows that the change was accepted.
  await once(child.stdout, "data");
  child.kill("SIGINT");
  t.strictSame(await once(child, "close"), [130, null]);
  t.match(stderr, /^skein: Detached\. The accepted change continues\. See: skein .*ls$/m);
});
