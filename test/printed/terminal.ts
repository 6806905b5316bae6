import { syncBuiltinESMExports } from "node:module";
import { PassThrough, Writable } from "node:stream";
import tty from "node:tty";
import type { Command } from "commander";
import { runProgram } from "../../src/cli/program.ts";
import type { Outcome, RunOptions } from "./testbed.ts";

const timeoutMs = 90_000;

tty.isatty = (descriptor) => descriptor !== 1 && process.stdin.isTTY;
syncBuiltinESMExports();

/** Runs the CLI in this process with replaced stdio and environment, so only one at a time. */
export async function runInProcess(
  program: Command,
  argv: readonly string[],
  { folder, reply, isEndless, env }: RunOptions & { readonly env: NodeJS.ProcessEnv },
): Promise<Outcome> {
  let output = "";
  let isPressed = false;
  const stdin = Object.assign(new PassThrough(), { isTTY: reply !== undefined });
  if (reply === undefined) stdin.end();
  const screen = (shown: (text: string) => void) =>
    new Writable({
      write: (bytes, _, done) => {
        output += bytes;
        setImmediate(shown, String(bytes));
        done();
      },
    });
  const stdout = screen(() => {
    if (isEndless && !isPressed) isPressed = process.emit("SIGINT");
  });
  const stderr = screen((text) => {
    if (reply === undefined || !/[:?\]] $/.test(text)) return;
    // A terminal shows what is typed.
    output += `${reply}\n`;
    stdin.write(`${reply}\n`);
  });
  using undo = new DisposableStack();
  for (const [name, value] of Object.entries({ stdin, stdout, stderr, env })) {
    const own = Object.getOwnPropertyDescriptor(process, name) ?? {};
    Object.defineProperty(process, name, { value, configurable: true });
    undo.defer(() => Object.defineProperty(process, name, own));
  }
  const late = AbortSignal.timeout(timeoutMs);
  undo.use(setTimeout(() => process.emit("SIGINT"), timeoutMs));
  process.chdir(folder);
  process.exitCode = undefined;
  const status = await runProgram(program, argv);
  if (late.aborted) return { status: 124, output: `${output}(timed out)` };
  return { status: isPressed && status === 130 ? 0 : status, output };
}
