// Measures the time of a test process without the time that it waits for a core.

import { readdirSync, readFileSync } from "node:fs";
import { readOrEmpty } from "./leftovers/processes.ts";

const tickMs = 500;
/** Even a process that always waits for a core must reach its limit. */
const minCountedMs = tickMs / 20;
/** A wait may be reported in a later tick than it began in, so the excess counts for the next. */
const maxCarriedMs = 2 * tickMs;

type Thread = { readonly pid: number; readonly directory: string };
type ThreadTimes = { readonly runningMs: number; readonly waitingMs: number };

/**
 * Calls `onTick` with the time since the last call, less the longest wait for a core among the
 * threads of a process and its descendants. A busy host thus slows the clock of a process that has
 * work to do, and not that of one which waits for something else.
 */
export function startProcessClock(pid: number, onTick: (ms: number) => void): Disposable {
  let earlier = new Map<string, ThreadTimes>();
  let carriedMs = 0;
  return setInterval(() => {
    const times = new Map(
      listThreads(pid).map(({ directory }) => [directory, readTimes(directory)]),
    );
    const waits = [...times].map(([directory, now]) => {
      const before = earlier.get(directory) ?? { runningMs: 0, waitingMs: 0 };
      // The kernel counts a wait only at its end, which may be several ticks away.
      if (now.runningMs === before.runningMs && isRunnable(directory)) return tickMs;
      return now.waitingMs - before.waitingMs;
    });
    earlier = times;
    const waitedMs = carriedMs + Math.max(0, ...waits);
    const countedMs = Math.max(minCountedMs, tickMs - waitedMs);
    carriedMs = Math.min(maxCarriedMs, waitedMs - (tickMs - countedMs));
    onTick(countedMs);
  }, tickMs);
}

/** How long a process's main thread has waited for a core. */
export function readCpuWaitMs(pid: number | undefined): number {
  return readTimes(`/proc/${pid}`).waitingMs;
}

/** The id and command line of each descendant of a process. */
export function describeDescendants(ancestor: number): readonly string[] {
  const pids = new Set(listThreads(ancestor).map(({ pid }) => pid));
  pids.delete(ancestor);
  return [...pids].map((pid) => {
    const command = readOrEmpty(() => readFileSync(`/proc/${pid}/cmdline`, "utf8"));
    return `process ${pid}: ${command
      .replace(/[\0\s]+/g, " ")
      .slice(0, 200)
      .trim()}`;
  });
}

/** Zero if the thread has exited, or the kernel does not say. */
function readTimes(directory: string): ThreadTimes {
  const statistics = readOrEmpty(() => readFileSync(`${directory}/schedstat`, "utf8"));
  const [runningNs = 0, waitingNs = 0] = parseNumbers(statistics);
  return { runningMs: runningNs / 1e6, waitingMs: waitingNs / 1e6 };
}

function isRunnable(directory: string): boolean {
  return readOrEmpty(() => readFileSync(`${directory}/stat`, "utf8")).includes(") R ");
}

function listThreads(pid: number): readonly Thread[] {
  const ids = readOrEmpty(() => readdirSync(`/proc/${pid}/task`).join(" "));
  return parseNumbers(ids).flatMap((id) => {
    const directory = `/proc/${pid}/task/${id}`;
    const children = readOrEmpty(() => readFileSync(`${directory}/children`, "utf8"));
    return [{ pid, directory }, ...parseNumbers(children).flatMap(listThreads)];
  });
}

function parseNumbers(text: string): readonly number[] {
  return text.match(/\d+/g)?.map(Number) ?? [];
}
