// Parses a TAP stream line by line, to print progress and count results.

/** The results read so far. */
export interface TapTotals {
  readonly passed: number;
  readonly failures: readonly string[];
  readonly skips: readonly string[];
}

/** A failure's diagnostics beyond this many lines are in the report file only. */
const diagnosticsLimit = 40;

/**
 * Reads TAP version 14 with indented subtests, as written by `tap --reporter=tap`. Prints a line
 * for every test file, and the path and diagnostics of every failed assertion.
 */
export class TapLines {
  readonly #print: (line: string) => void;
  /** The subtests that enclose the current line. */
  #path: { readonly indent: number; readonly name: string }[] = [];
  /**
   * Indentation of the last line that ended a subtest. The result that follows is only its summary.
   */
  #closed = -1;
  #diagnostics: { readonly end: string; lines: number } | undefined;
  #hasFailed = false;
  #passed = 0;
  readonly #failures: string[] = [];
  readonly #skips: string[] = [];

  constructor(print: (line: string) => void) {
    this.#print = print;
  }

  get totals(): TapTotals {
    return { passed: this.#passed, failures: this.#failures, skips: this.#skips };
  }

  push(line: string): void {
    const text = line.trimStart();
    const indent = line.length - text.length;
    if (this.#isDiagnostics(line, text, indent)) return;
    const subtest = text.match(/^# Subtest: (.*)$/)?.[1];
    if (subtest !== undefined) {
      this.#closed = -1;
      this.#leaveTo(indent);
      this.#path.push({ indent, name: subtest });
      return;
    }
    if (/^1\.\.\d+/.test(text)) {
      this.#closed = indent;
      return;
    }
    const result = text.match(/^(not )?ok(?: \d+)?(?: - (.*?))?(?: # (.*))?$/);
    if (result === null) return;
    this.#result(result[1] === undefined, result[2] ?? "", result[3] ?? "", indent);
  }

  #result(isOk: boolean, name: string, directive: string, indent: number): void {
    const isSummary = this.#closed > indent;
    this.#closed = -1;
    this.#leaveTo(indent);
    const isSkip = /^SKIP/i.test(directive);
    if (isSkip) {
      const reason = directive.slice("SKIP".length).trim();
      this.#skips.push(`${name}: ${reason === "" ? "no reason given" : reason}`);
    }
    if (indent === 0) this.#print(`${isOk ? "ok    " : "FAILED"} ${name} ${directive}`.trimEnd());
    this.#hasFailed = !isOk && !isSummary;
    if (isSummary || isSkip) return;
    if (isOk) this.#passed += 1;
    else {
      const path = [...this.#path.map((each) => each.name), name].join(" > ");
      this.#failures.push(path);
      this.#print(`not ok: ${path}`);
    }
  }

  /** Consumes the YAML block below a result, and prints that of a failed assertion. */
  #isDiagnostics(line: string, text: string, indent: number): boolean {
    const block = this.#diagnostics;
    if (block === undefined) {
      if (text !== "---") return false;
      this.#diagnostics = { end: `${" ".repeat(indent)}...`, lines: 0 };
      return true;
    }
    if (line === block.end) {
      this.#diagnostics = undefined;
      this.#hasFailed = false;
      return true;
    }
    block.lines += 1;
    if (this.#hasFailed && block.lines <= diagnosticsLimit) {
      this.#print(`    ${line.slice(block.end.length - 3)}`);
    }
    return true;
  }

  #leaveTo(indent: number): void {
    this.#path = this.#path.filter((each) => each.indent < indent);
  }
}
