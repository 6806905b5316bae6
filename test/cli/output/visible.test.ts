import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { formatTable } from "../../../src/cli/output/table.ts";
import { escapeControls, escapeControlsExceptColours } from "../../../src/lib/escape-controls.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { formatLogLine } from "../../../src/node/log-output.ts";
import { serviceView, taskView } from "../views.ts";

const main = new URL("../../../src/main.mjs", import.meta.url).pathname;
/** Clears the screen, sets the title and forges a table row. */
const controlCodes = "\u001b[2J\u001b]0;gone\u0007\r\nweb.2  running\u009b31m";

/** Runs the real command against a fake daemon that returns this container output. */
async function run(t: Test, argv: readonly string[], { isTerminal = false } = {}) {
  // The test directory's path is too long for a socket.
  const directory = mkdtempSync(join(tmpdir(), "skein-cli-"));
  const socketPath = join(directory, "skein.sock");
  const quorum = { hasQuorum: true, voters: 1, maxVoters: 3, votersAlive: 1 };
  const server = createServer(({ url = "" }, response) => {
    const responses = {
      "/v1/tasks": [taskView({ message: controlCodes })],
      "/v1/services": [serviceView()],
      "/v1/logs": {
        time: "",
        namespace: "shop",
        task: "web.1",
        node: "n1",
        stream: "stdout",
        text: controlCodes,
      },
      "/v1/status": { quorum },
    };
    const found = Object.entries(responses).find(([path]) => url.startsWith(path));
    if (found === undefined) response.statusCode = 404;
    response.end(JSON.stringify(found?.[1] ?? { code: "not_found", detail: controlCodes }));
  });
  server.listen(socketPath);
  await once(server, "listening");
  t.teardown(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  const { promise, resolve } = Promise.withResolvers<{ stdout: string; stderr: string }>();
  const command = [process.execPath, main, "--host", socketPath, ...argv];
  const [file = "", ...args] = isTerminal
    ? ["script", "-qec", command.map(shellQuote).join(" "), "/dev/null"]
    : command;
  execFile(file, args, (_error, stdout, stderr) => resolve({ stdout, stderr }));
  return await promise;
}

const skein = (t: Test, ...argv: readonly string[]) => run(t, argv);

t.test("control codes from a container are escaped", async (t) => {
  const shown = await skein(t, "ps");
  t.match(shown.stdout, /\\u001b\[2J\\u001b\]0;gone\\u0007 web\.2 {2}running\\u009b31m\n/);
  t.notMatch(shown.stdout, /(?!\n)\p{Cc}/u);
  t.equal(shown.stdout.trimEnd().split("\n").length, 2, "they cannot add a row");
  const failed = await skein(t, "node", "inspect", "n1");
  t.notMatch(failed.stderr, /(?!\n)\p{Cc}/u);
});

t.test("JSON output escapes control codes without changing the value", async (t) => {
  const { stdout } = await skein(t, "ps", "--json");
  t.notMatch(stdout, /(?!\n)\p{Cc}/u);
  t.equal(JSON.parse(stdout)[0].message, controlCodes);
});

t.test("logs are passed to a pipe unchanged", async (t) => {
  const { stdout } = await skein(t, "logs", "web");
  t.equal(stdout, `web.1 (n1) | ${controlCodes}\n`);
});

t.test("text without control codes is unchanged", async (t) => {
  t.equal(escapeControls("größer\tals 1\n✓ 你好"), "größer\tals 1\n✓ 你好");
  t.equal(escapeControls("a\u202eb"), "a\\u202eb");
  t.equal(formatTable(["A", "B"], [["x\ny", "z"]]), "A    B\nx y  z\n");
});

t.test("exec and run warn about piped input without -i", async (t) => {
  const directory = t.testdir({ dump: "1\n", empty: "" });
  const stderrWith = async (input: string, ...argv: readonly string[]) => {
    const child = execFile(
      "/bin/sh",
      ["-c", `"$@" <${input}`, "sh", process.execPath, main, "--host", "/nowhere", ...argv],
      { cwd: directory },
    );
    let stderr = "";
    child.stderr?.on("data", (text) => {
      stderr += text;
    });
    await once(child, "close");
    return stderr;
  };
  const warning = /^Piped input does not reach the command\. To pass it on, add -i\.$/m;
  t.match(await stderrWith("dump", "exec", "db", "import"), warning);
  t.match(await stderrWith("dump", "run", "db", "import"), warning);
  t.notMatch(await stderrWith("dump", "exec", "-i", "db", "import"), warning);
  t.notMatch(await stderrWith("empty", "exec", "db", "import"), warning);
  t.notMatch(await stderrWith("/dev/null", "exec", "db", "import"), warning);
});

const needsScript = { skip: !existsSync("/usr/bin/script") && "needs script(1) for a terminal" };

t.test("logs at a terminal show control codes as text", needsScript, async (t) => {
  const { stdout } = await run(t, ["logs", "web"], { isTerminal: true });
  t.match(stdout, "web.1 (n1) | \\u001b[2J\\u001b]0;gone\\u0007");
  t.notMatch(stdout, /(?![\r\n])\p{Cc}/u);
});

t.test(
  "colours pass and end with their line; a carriage return passes only at its end",
  async (t) => {
    t.equal(escapeControlsExceptColours("\x1b[1;31mred\r\n"), "\x1b[1;31mred\x1b[0m\r\n");
    t.equal(escapeControlsExceptColours("a\rdb.1 | b\x1b[>4m\n"), "a\\u000ddb.1 | b\\u001b[>4m\n");
  },
);

t.test("the daemon's log at a terminal shows control codes as text", async (t) => {
  const line = formatLogLine(
    JSON.stringify({ time: 0, level: 40, msg: "failed", error: controlCodes }),
  );
  t.notMatch(line, /(?!\n)\p{Cc}/u);
});
