import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { prefixOf } from "../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../scripts/leftovers/remove.ts";
import { type FileResult, runJob } from "../../scripts/test-jobs.ts";

t.teardown(() => removeLeftovers(prefixOf(process.pid)));

/**
 * A test file that starts two detached programs and reports their ids to a port: a daemon, which
 * inherits the environment, and a replica, which has none and only runs in the temporary directory.
 * Both are orphans at once. The file then ends as it is told.
 */
const startsOrphans = (port: number) => `
  import { execFileSync } from "node:child_process";
  import { connect } from "node:net";
  const start = (options) =>
    Number(execFileSync("/bin/sh", ["-c", "setsid sleep 600 >/dev/null 2>&1 & echo $!"], options));
  const pids = [start({}), start({ env: {}, cwd: process.env.TMPDIR })];
  const socket = connect(${port}, "127.0.0.1");
  socket.write(JSON.stringify(pids));
  socket.on("data", () => process.kill(process.pid, "SIGKILL"));
  process.on("SIGTERM", () => socket.end("tears down"));`;

function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  } catch {
    return false;
  }
}

async function startJob(t: Test) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const file = join(t.testdir({ "job.mjs": startsOrphans(port) }), "job.mjs");
  const interruption = new AbortController();
  const results: FileResult[] = [];
  const ended = runJob(
    { name: "job", files: [file], timeoutSeconds: 600 },
    {
      env: {},
      signal: interruption.signal,
      onOutput: () => undefined,
      onResult: (result) => results.push(result),
    },
  );
  const socket: Socket = (await once(server, "connection"))[0];
  const orphans: number[] = JSON.parse((await once(socket, "data"))[0]);
  t.strictSame(orphans.filter(isRunning), orphans, "the orphans run");
  return { socket, orphans, interruption, results, ended };
}

t.test("a job that crashes leaves no process", async (t) => {
  const { socket, orphans, results, ended } = await startJob(t);
  socket.write("crash");
  await ended;
  t.strictSame(
    results.map(({ failures }) => failures),
    [["exited: SIGKILL"]],
  );
  t.strictSame(orphans.filter(isRunning), []);
});

t.test("an interrupted job can tear down, leaves no process, and has no result", async (t) => {
  const { socket, orphans, interruption, results, ended } = await startJob(t);
  const lastWords = socket.setEncoding("utf8").toArray();
  interruption.abort();
  await ended;
  t.strictSame(await lastWords, ["tears down"]);
  t.strictSame(orphans.filter(isRunning), []);
  t.strictSame(results, []);
});
