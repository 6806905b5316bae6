// Runs a job's test files, and gives each its result.

import { stringify } from "yaml";
import { TapLines, type TapTotals } from "./tap-lines.ts";
import { type ProcessEnd, runProcess, runsTogether, type TestProcess } from "./test-process.ts";

/** One test file, or the files of a folder, which share a process. */
export type TestJob = TestProcess & { readonly name: string };

export type FileResult = TapTotals & { readonly file: string; readonly tookMs: number };

export type JobOptions = {
  readonly env: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
  /** Gets the output of each process at its end, as a TAP subtest. */
  readonly onOutput: (lines: readonly string[]) => void;
  /**
   * Called as soon as a file ends, unless the signal has interrupted it. A later result of the same
   * file replaces this one.
   */
  readonly onResult: (result: FileResult) => void;
};

/** `test-together.ts` prints this line after each file. */
const endOfFile = /^# (\S+) took (\d+) ms$/;

/** With this many stuck cases in a file, its other cases would probably get stuck too. */
const maxStuckCases = 3;

/**
 * If a file ends the process, the files after it get a new one. If a case is stuck, its file starts
 * again without that case. tap's own runner is not used: it preloads modules into every process,
 * including those that tests spawn, which dominates the run time of small files and CLI commands.
 */
export async function runJob(job: TestJob, options: JobOptions): Promise<void> {
  const stuckCases: { id: string; file: string; failure: string }[] = [];
  const stuckIn = (file: string) => stuckCases.filter((each) => each.file === file);
  const onResult = (result: FileResult) => {
    const timeouts = stuckIn(result.file).map(({ failure }) => failure);
    options.onResult({ ...result, failures: [...timeouts, ...result.failures] });
  };
  let { files } = job;
  while (files.length > 0 && !options.signal.aborted) {
    const skippedIds = stuckCases.map(({ id }) => id);
    const { end, startedCount } = await runOnce({ ...job, files }, skippedIds, {
      ...options,
      onResult,
    });
    const { stuck } = end;
    const isCase = stuck?.at !== undefined && stuck.file === files[startedCount - 1];
    const isNew = isCase && !skippedIds.includes(stuck.id);
    if (isNew) stuckCases.push({ ...stuck, failure: describeEnd(end) });
    const startsAgain = isNew && stuckIn(stuck.file).length < maxStuckCases;
    files = files.slice(startsAgain ? startedCount - 1 : startedCount);
  }
}

async function runOnce(job: TestJob, skippedIds: readonly string[], options: JobOptions) {
  const { env, signal, onOutput, onResult } = options;
  const startedAt = performance.now();
  const lines: string[] = [];
  const results: FileResult[] = [];
  let parser = new TapLines(() => undefined);
  const onLine = (line: string) => {
    if (line !== "TAP version 14") lines.push(line);
    parser.push(line);
    const [, file, ms] = endOfFile.exec(line) ?? [];
    if (file === undefined || signal.aborted) return;
    const result = { ...parser.totals, file, tookMs: Number(ms) };
    results.push(result);
    parser = new TapLines(() => undefined);
    onResult(result);
  };
  const end = await runProcess(job, { env, signal, skippedIds, onLine });
  const tookMs = Math.round(performance.now() - startedAt);
  if (signal.aborted) {
    // The files that have ended keep their results, so their output is needed too.
    const complete = lines.slice(0, lines.findLastIndex((line) => endOfFile.test(line)) + 1);
    const name = `${job.name}, until it was interrupted`;
    if (results.length > 0) onOutput(formatSubtest(name, complete, { problem: undefined }, tookMs));
  } else {
    onOutput(formatSubtest(job.name, lines, end, tookMs));
    for (const result of concludeProcess(job, { results, rest: parser.totals, end, tookMs })) {
      onResult(result);
    }
  }
  return { end, startedCount: results.length + 1 };
}

type EndedProcess = {
  /** Of the files that have ended. */
  readonly results: readonly FileResult[];
  /** Of the output after them. */
  readonly rest: TapTotals;
  readonly end: ProcessEnd;
  readonly tookMs: number;
};

/** The results that the end of a process adds or changes. */
function concludeProcess(job: TestJob, ended: EndedProcess): readonly FileResult[] {
  const { results, rest, end } = ended;
  const file = job.files[results.length];
  if (file !== undefined) {
    const tookMs = results.reduce((ms, result) => ms - result.tookMs, ended.tookMs);
    const hasPassed = end.problem === undefined && !runsTogether(job);
    const isExplained = rest.failures.length > 0 && end.stuck === undefined;
    const failures =
      hasPassed || isExplained ? rest.failures : [...rest.failures, describeEnd(end)];
    return [{ ...rest, failures, file, tookMs }];
  }
  const addFailures = (failures: readonly string[]) => (result: FileResult) => ({
    ...result,
    failures: [...result.failures, ...failures],
  });
  if (end.stuck !== undefined) {
    const { file } = end.stuck;
    return results.filter((result) => result.file === file).map(addFailures([describeEnd(end)]));
  }
  // A process that fails after its last file does not show which one is at fault.
  if (rest.failures.length > 0) return results.map(addFailures(rest.failures));
  const isExplained = results.some(({ failures }) => failures.length > 0);
  if (end.problem === undefined || isExplained) return [];
  return results.map(addFailures([end.problem]));
}

function describeEnd({ problem = "exited before its end", stuck }: ProcessEnd): string {
  return stuck === undefined ? problem : `${stuck.name}: ${problem}`;
}

function formatSubtest(name: string, output: readonly string[], end: ProcessEnd, tookMs: number) {
  const { problem, stuck } = end;
  const details = stuck && {
    at: stuck.at ?? stuck.file,
    pending: stuck.pending.join("\n"),
  };
  const diagnostics = stringify({ problem: describeEnd(end), ...details }, { lineWidth: 0 });
  const block = ["---", ...diagnostics.trimEnd().split("\n"), "..."];
  return [
    `# Subtest: ${name}`,
    ...output.map((line) => `    ${line}`),
    // After a plan, the result below would only be a summary, whose diagnostics are not printed.
    ...(stuck ? [`    # Subtest: ${stuck.name}`] : []),
    `${problem === undefined ? "ok" : "not ok"} - ${name} # time=${tookMs}ms`,
    ...(problem === undefined ? [] : block.map((line) => `  ${line}`)),
  ];
}
