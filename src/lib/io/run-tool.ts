// Runs system tools such as nft and iptables through a pool of shells.

import { CodedError } from "../errors.ts";
import { messageOf, shellQuote } from "../index.ts";
import { longestTimerMs } from "./system.ts";
import { ToolShell } from "./tool-shell.ts";

const timeoutMs = 10_000;
/** A long script gets more time. Otherwise every retry on a busy host would time out as well. */
const inputCharsPerMs = 50;
/** One for the host's firewall rules, and one for those inside containers. */
const defaultMaxShells = 2;
/**
 * The exit status for a missing tool. The usual 127 could also come from a program that the tool
 * runs.
 */
const missingStatus = 199;

type PoolOptions = {
  /** How many shells may wait for the next tool. */
  readonly maxShells?: number;
  /** Ends them this long after the last tool, for a process that runs tools only in bursts. */
  readonly maxIdleMs?: number;
};

type ShellPool = {
  idle: ToolShell[];
  readonly maxShells: number;
  /** Ends the idle shells when no tool has run for a while. */
  readonly expiry: NodeJS.Timeout | undefined;
};

/** The process-wide pool. Undefined while pooling is off. */
let pool: ShellPool | undefined;

/**
 * Keeps shells for reuse until disposed. Spawning blocks Node's event loop from fork to exec, which
 * a process that carries traffic cannot afford.
 */
export function keepToolShells(options: PoolOptions = {}): Disposable {
  const { maxShells = defaultMaxShells, maxIdleMs } = options;
  const startExpiry = (ms: number) =>
    setTimeout(endIdleShells, Math.min(ms, longestTimerMs)).unref();
  pool ??= {
    idle: [],
    maxShells,
    expiry: maxIdleMs === undefined ? undefined : startExpiry(maxIdleMs),
  };
  return {
    [Symbol.dispose]: () => {
      endIdleShells();
      clearTimeout(pool?.expiry);
      pool = undefined;
    },
  };
}

function endIdleShells(): void {
  for (const shell of pool?.idle.splice(0) ?? []) shell[Symbol.dispose]();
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
  if (pool !== undefined) pool.idle = pool.idle.filter(({ isAlive }) => isAlive);
  const shell = pool?.idle.pop() ?? new ToolShell(toolEnvironment());
  try {
    return await shell.run(command, timeoutMs + Math.floor(command.length / inputCharsPerMs));
  } finally {
    if (pool !== undefined && pool.idle.length < pool.maxShells) pool.idle.push(shell);
    else shell[Symbol.dispose]();
    pool?.expiry?.refresh();
  }
}

/** An environment with the sbin directories on PATH and untranslated messages. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
}
