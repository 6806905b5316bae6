import { CodedError } from "../errors.ts";
import { messageOf, shellWord } from "../index.ts";
import { ToolShell } from "./tool-shell.ts";

const timeoutMs = 10_000;
/** One for the machine's rules, one for those within containers. */
const idleShellsMax = 2;
/** No tool ends with it, unlike the usual 127: that may be of a program which the tool runs. */
const missingStatus = 199;

/** Children belong to the process, and so does this. Undefined while none are kept. */
let idleShells: ToolShell[] | undefined;

/**
 * Node stands still from a fork until the new program is loaded, for as long as kernel and disk take.
 * So a process that carries traffic keeps the shells that start its tools, until this is disposed.
 */
export function keepToolShells(): Disposable {
  idleShells ??= [];
  return {
    [Symbol.dispose]: () => {
      for (const shell of idleShells ?? []) shell[Symbol.dispose]();
      idleShells = undefined;
    },
  };
}

/** Runs one of the machine's tools for networks. Rejects with a part of a sentence that says why. */
export async function runTool(tool: string, args: readonly string[], input = ""): Promise<string> {
  const call = [tool, ...args].map(shellWord).join(" ");
  const fed = input === "" ? `${call} </dev/null` : `printf %s ${shellWord(input)} | ${call}`;
  const isThere = `hash -r; command -v ${shellWord(tool)} >/dev/null`;
  const { status, stdout, stderr } = await inShell(
    `if ${isThere}; then ${fed}; else (exit ${missingStatus}); fi`,
  ).catch((error: unknown) => {
    throw new Error(`${tool} failed: ${messageOf(error)}`);
  });
  if (status === 0) return stdout;
  if (status === missingStatus) throw new CodedError("not_installed", `${tool} is not installed`);
  throw new Error(`${tool} failed: ${stderr.trim().split("\n")[0] || `status ${status}`}`);
}

async function inShell(command: string) {
  idleShells = idleShells?.filter(({ isAlive }) => isAlive);
  const shell = idleShells?.pop() ?? new ToolShell(toolEnvironment());
  try {
    return await shell.run(command, timeoutMs);
  } finally {
    if (idleShells !== undefined && idleShells.length < idleShellsMax) idleShells.push(shell);
    else shell[Symbol.dispose]();
  }
}

/** In which those tools are found, and speak English. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
}
