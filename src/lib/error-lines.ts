// Picks the lines of a program's output that say why it failed. They are often not the last ones,
// which hold a stack trace or the messages of a shutdown.

/** How many of the last lines are worth reading. Several stack traces fit into them. */
export const errorSearchLines = 200;
/** An error that more messages than this have followed was probably survived. */
const maxLaterMessages = 20;
const maxQuotedLines = 3;
/** Bounds the work for each line. */
const maxLineLength = 16_384;

/** The first line of an exception, in Python, Node, Java, .NET, Ruby, PHP or Go. */
const exceptionPatterns = [
  /^\s*(?:Uncaught |Unhandled exception\. )?[\w.$]{0,200}(?:Error|Exception)(?: \[\w+\]| \([\w ]+\))?:/,
  /^\s*(?:Caused by: |Exception in thread |panic: |fatal error: |PHP Fatal error: )/,
  /^\S.* \([\w:]{0,200}(?:Error|Exception)\)$/,
];
/** A log line of a severe level. It is tested on the start of a line, where levels are. */
const severePattern =
  /\b(?:FATAL|PANIC|EMERG|CRITICAL|ERROR)\b|\[(?:emerg|alert|crit|error)\]|\blevel=(?:error|fatal|panic)\b|(?:^|: )(?:[eE]rror|[fF]atal):/;
const routinePattern =
  /\b(?:TRACE|DEBUG|INFO|NOTICE|LOG|STATEMENT)\b|\[(?:debug|info|notice|Note|System)\]|\blevel=(?:debug|info)\b/;
const levelSearchLength = 80;
/** PostgreSQL explains a message in further lines. */
const explanationPattern = /\b(?:DETAIL|HINT|CONTEXT): /;
/** What a supervisor or runtime prints after any failure. */
const consequencePatterns = [
  /HaltServer|Worker failed to boot|Worker \(pid:\d+\) |Exception in worker process|Shutting down: Master/,
  /^npm (?:ERR!|error) (?:code |path |command |errno |Lifecycle |Exit status |A complete log|$)/,
  /\[Server\] Aborting$|^Node\.js v\d|^exit status \d+$/,
];
const stackTracePatterns = [
  /^Traceback \(most recent call last\)|^During handling of the above|^The above exception was/,
  /^goroutine \d+ \[|^\[signal SIG|^stack backtrace:|^note: run with `RUST_BACKTRACE|^[}\]]$/,
];
/** A time, and the process id that may follow it. */
const timePrefix =
  /^\[?\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d[.,\d]*(?:Z| UTC| ?[+-]\d\d:?\d\d)?\]? (?:\[\d+\] )?/;
/** The names of levels in JSON logs, with pino's numbers and MongoDB's letters. */
const severeJsonLevel = /^(?:error|fatal|panic|critical|emerg|50|60|E|F)$/i;

type Message = { readonly text: string; readonly kind: "error" | "routine" | "other" };

/**
 * Returns at most `maxLines` lines, without control characters: the latest errors, and the last
 * message after them. Short output is returned whole, and output without a known error by its end.
 */
export function pickErrorLines(output: readonly string[], maxLines: number): readonly string[] {
  const lines = output
    .slice(-errorSearchLines)
    .map((line) => stripControls(line.slice(0, maxLineLength)))
    .filter((line) => line !== "");
  if (lines.length <= maxLines) return lines;
  const messages = listMessages(lines).slice(-maxLaterMessages);
  const lastError = messages.findLastIndex(({ kind }) => kind === "error");
  if (lastError === -1) return lines.slice(-maxLines);

  // Each worker of a server repeats the same error.
  const errors = messages.filter(({ kind }) => kind === "error").map(({ text }) => text);
  const picked = errors.filter((text, i) => errors.lastIndexOf(text) === i);
  // The program may have survived those errors, and said in plain words why it exits.
  const last = messages.slice(lastError + 1).findLast(({ kind }) => kind === "other");
  if (last !== undefined && !picked.some((text) => text.includes(last.text)))
    picked.push(last.text);
  return picked.slice(-maxLines);
}

/** The telling lines as one line of at most `maxLength` characters. Long ones lose their ends. */
export function quoteErrorLines(output: readonly string[], maxLength: number): string {
  const lines = pickErrorLines(output, maxQuotedLines).map((line) =>
    line.replace(/\s+/g, " ").trim(),
  );
  // Shorter lines leave the rest of their share to longer ones.
  let room = maxLength - (lines.length - 1);
  let limit = 0;
  const lengths = lines.map(({ length }) => length).sort((a, b) => a - b);
  for (const [i, length] of lengths.entries()) {
    limit = Math.floor(room / (lengths.length - i));
    if (length > limit) break;
    room -= length;
  }
  const shorten = (line: string) => `${line.slice(0, limit - 1).toWellFormed()}…`;
  return lines.map((line) => (line.length > limit ? shorten(line) : line)).join(" ");
}

/** Strips ANSI escapes and control characters, so that the text is safe to show in a terminal. */
function stripControls(line: string): string {
  return line
    .replace(/\p{Cc}\[[\d;?]*[A-Za-z]/gu, "")
    .replace(/\p{Cc}/gu, " ")
    .trimEnd();
}

/** Classifies the lines, and drops stack traces and what only follows from a failure. */
function listMessages(lines: readonly string[]): readonly Message[] {
  const messages: Message[] = [];
  let isInTraceback = false;
  for (const [i, line] of lines.entries()) {
    // Python names the exception, whose class may have any name, after the indented frames.
    const endsTraceback = isInTraceback && !line.startsWith(" ");
    if (endsTraceback) isInTraceback = false;
    if (line.startsWith("Traceback (")) isInTraceback = true;
    if (matchesAny(line, consequencePatterns) || matchesAny(line, stackTracePatterns)) continue;
    const next = lines[i + 1] ?? "";
    if (endsTraceback || matchesAny(line, exceptionPatterns)) {
      messages.push({ text: line.trim(), kind: "error" });
      continue;
    }
    // Go indents only the second line of a frame.
    if (line.startsWith(" ") || /^ \S+\.(?:go|s):\d+/.test(next)) continue;
    messages.push(readJsonLine(line) ?? readLogLine(line, next));
  }
  return messages;
}

function matchesAny(line: string, patterns: readonly RegExp[]): boolean {
  return patterns.some((pattern) => pattern.test(line));
}

function readLogLine(line: string, next: string): Message {
  const text = line.replace(timePrefix, "");
  const start = text.slice(0, levelSearchLength);
  const routineAt = start.search(routinePattern);
  const severeAt = start.search(severePattern);
  // The first level counts, because a routine message may mention an error.
  const isSevere = severeAt !== -1 && (routineAt === -1 || severeAt < routineAt);
  const isExplained = [start, next].some((each) => explanationPattern.test(each));
  if (isSevere || isExplained) return { text, kind: "error" };
  return { text, kind: routineAt === -1 ? "other" : "routine" };
}

/** Reduces a structured log line to its message and error. Undefined for any other line. */
function readJsonLine(line: string): Message | undefined {
  const entry = parseJsonObject(line);
  const level = entry?.["level"] ?? entry?.["severity"] ?? entry?.["levelname"] ?? entry?.["s"];
  if (entry === undefined || (typeof level !== "string" && typeof level !== "number"))
    return undefined;
  if (!severeJsonLevel.test(String(level))) return { text: line, kind: "routine" };
  const details = isObject(entry["attr"]) ? entry["attr"] : entry;
  const error = details["error"] ?? details["err"];
  const parts = [
    entry["msg"] ?? entry["message"],
    isObject(error) ? (error["message"] ?? error["errmsg"]) : error,
  ];
  const texts = new Set(parts.filter((part) => typeof part === "string"));
  return { text: stripControls([...texts].join(": ")) || line, kind: "error" };
}

function parseJsonObject(line: string): Readonly<Record<string, unknown>> | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    return JSON.parse(line);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
