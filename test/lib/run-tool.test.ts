import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import t from "tap";
import { keepToolShells, runTool, toolEnvironment } from "../../src/lib/io/run-tool.ts";
import { ToolShell } from "../../src/lib/io/tool-shell.ts";
import { until } from "../until.ts";

const shellPid = async () => Number(await runTool("sh", ["-c", "echo $PPID"]));

t.test("a pooled shell is reused, even after a tool fails", async (t) => {
  t.not(await shellPid(), await shellPid(), "shells are not pooled by default");
  using _shells = keepToolShells();
  const first = await shellPid();
  t.not(first, process.pid);
  await t.rejects(runTool("sh", ["-c", "echo half; echo why >&2; echo more >&2; exit 127"]), {
    message: /^sh failed: why$/,
  });
  await t.rejects(runTool("sh", ["-c", "exit 3"], "unread\n".repeat(30_000)), {
    message: /^sh failed: /,
  });
  await t.rejects(runTool("no-such-tool", []), { message: "no-such-tool is not installed" });
  t.equal(await runTool("cat", []), "", "a tool does not read the next command");
  process.kill(first, "SIGTERM");
  t.equal(await shellPid(), first, "it survives SIGTERM");
});

t.test("arguments and input are not interpreted by the shell", async (t) => {
  using _shells = keepToolShells();
  const odd = `it's "$(id)" \`id\` \\n %s; *\n\tü€ '`;
  t.equal(await runTool("printf", ["%s|", odd, ""]), `${odd}||`);
  const inputs = [1, 2, 3, 10_000].map((count) => odd.repeat(count));
  const read = await Promise.all(inputs.map((input) => runTool("cat", ["/dev/stdin"], input)));
  t.strictSame(read, inputs, "also for concurrent tools");
});

t.test("a pool for bursts ends its shells after the last tool, and then starts anew", async (t) => {
  using _shells = keepToolShells({ maxIdleMs: 20 });
  const first = await shellPid();
  await until("the shell has exited", () => !existsSync(`/proc/${first}`));
  const second = await shellPid();
  await until("the next shell has exited too", () => !existsSync(`/proc/${second}`));
  t.not(second, first);
});

t.test("a shell that was killed is replaced", async (t) => {
  using _shells = keepToolShells();
  const first = await shellPid();
  await t.rejects(runTool("sh", ["-c", "kill -KILL $PPID"]), { message: /its shell has exited/ });
  t.not(await shellPid(), first);
});

t.test("a command is killed when it exceeds the time or output limit", async (t) => {
  for (const [command, timeoutMs, message] of [
    ["sleep 600", 50, "it timed out after 0.05 s"],
    ["yes", 60_000, "its output is too large"],
  ] as const) {
    using shell = new ToolShell(toolEnvironment());
    await t.rejects(shell.run(command, timeoutMs), { message });
    t.notOk(shell.isAlive);
  }
});

t.test("a running tool keeps the process alive, and an idle shell does not", async (t) => {
  const script = `
    import { keepToolShells, runTool } from "${import.meta.resolve("../../src/lib/io/run-tool.ts")}";
    keepToolShells();
    console.log(await runTool("cat", [], "done"));`;
  const options = { encoding: "utf8", timeout: 60_000 } as const;
  t.equal(execFileSync(process.execPath, ["-e", script], options), "done\n");
});
