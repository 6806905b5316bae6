// Runs system tools such as nft and iptables through a pool of shells.

import { CodedError } from "../errors.ts";
import { messageOf, shellQuote } from "../index.ts";
import { ToolShell } from "./tool-shell.ts";

const timeoutMs = 10_000;
/** A long script gets more time. Otherwise every retry on a busy host would time out as well. */
const inputCharsPerMs = 50;
/** One for the host's firewall rules, and one for those inside containers. */
const idleShellsMax = 2;
/**
 * The exit status for a missing tool. The usual 127 could also come from a program that the tool
 * runs.
 */
const missingStatus = 199;

/** The process-wide pool. Undefined while pooling is off. */
let idleShells: ToolShell[] | undefined;

/**
 * Keeps shells for reuse until disposed. Spawning blocks Node's event loop from fork to exec, which
 * a process that carries traffic cannot afford.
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

/** Runs a tool and returns its stdout. Error messages are sentence fragments. */
export async function runTool(tool: string, args: readonly string[], input = ""): Promise<string> {
  const command = [tool, ...args].map(shellQuote).join(" ");
  const withInput =
    input === "" ? `${command} </dev/null` : `printf %s ${shellQuote(input)} | ${command}`;
  const existsCheck = `hash -r; command -v ${shellQuote(tool)} >/dev/null`;
  const { status, stdout, stderr } = await runInShell(
    `if ${existsCheck}; then ${withInput}; else (exit ${missingStatus}); fi`,
  ).catch((error: unknown) => {
    throw new Error(`${tool} failed: ${messageOf(error)}`);
  });
  if (status === 0) return stdout;
  if (status === missingStatus) throw new CodedError("not_installed", `${tool} is not installed`);
  throw new Error(`${tool} failed: ${stderr.trim().split("\n")[0] || `status ${status}`}`);
}

async function runInShell(command: string) {
  idleShells = idleShells?.filter(({ isAlive }) => isAlive);
  const shell = idleShells?.pop() ?? new ToolShell(toolEnvironment());
  try {
    return await shell.run(command, timeoutMs + Math.floor(command.length / inputCharsPerMs));
  } finally {
    if (idleShells !== undefined && idleShells.length < idleShellsMax) idleShells.push(shell);
    else shell[Symbol.dispose]();
  }
}

/** An environment with the sbin directories on PATH and untranslated messages. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
}
