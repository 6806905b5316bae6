import { CodedError } from "../../../lib/index.ts";

/** A parser for Go's `text/template` syntax, which Swarm templates use. */

export class TemplateError extends CodedError<"bad_template"> {
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(
      "bad_template",
      line === undefined ? message : `in line ${line} of the template, ${message}`,
    );
    this.line = line;
  }
}

export type Term =
  | { readonly kind: "constant"; readonly value: string | number | boolean }
  /** Field access on a variable. `.` is the variable that `with` and `range` set. */
  | { readonly kind: "path"; readonly variable: string; readonly fields: readonly string[] }
  | { readonly kind: "call"; readonly name: string; readonly operands: readonly Term[] };

export type Action = {
  readonly line: number;
  readonly term: Term;
  /** The variables to assign. If there are any, the value is not printed. */
  readonly variables: readonly string[];
  readonly isDeclaration: boolean;
};

export type Block = Action & {
  readonly kind: "if" | "with" | "range";
  readonly body: readonly Part[];
  readonly otherwise: readonly Part[];
};

export type Part = string | (Action & { readonly kind: "value" }) | Block;

const maxDepth = 100;
const closing = /\s+-\}\}\s*|\s*\}\}/y;
const word = /\s*("(?:[^"\\\n]|\\.)*"|`[^`]*`|:=|[=|(),]|-\d+|[$.\p{L}\p{N}_]+)/uy;

/**
 * Parses a template. A {@link TemplateError} gives the line but quotes no content, which may be
 * secret.
 */
export function parseTemplate(text: string): readonly Part[] {
  return new Parser(text).all();
}

class Parser {
  readonly #text: string;
  #at = 0;
  #line = 1;
  /** The remaining tokens of the current action, in reverse order. */
  #words: string[] = [];
  #lineOfWords = 1;

  constructor(text: string) {
    this.#text = text;
  }

  all(): readonly Part[] {
    const parts = this.#parts(0);
    if (this.#next !== undefined) this.#fail(`unexpected \`${this.#next}\``);
    return parts;
  }

  /** Parses up to `else`, `end` or the end of the input. */
  #parts(depth: number): Part[] {
    const parts: Part[] = [];
    for (;;) {
      const start = this.#text.indexOf("{{", this.#at);
      const plain = this.#advance(start < 0 ? this.#text.length : start);
      if (start < 0) return [...parts, plain];
      parts.push(this.#match(/\{\{(-\s)?/y)?.[1] ? plain.trimEnd() : plain);
      if (this.#match(/\/\*.*?\*\/(?:\s-\}\}\s*|\}\})/sy)) continue;
      this.#readWords();
      if (this.#next === "else" || this.#next === "end") return parts;
      parts.push(this.#block(depth + 1) ?? { kind: "value", ...this.#action(depth) });
    }
  }

  #readWords(): void {
    this.#lineOfWords = this.#line;
    while (!this.#match(closing)) {
      this.#words.push(this.#match(word)?.[1] ?? this.#fail("`{{` is not closed by `}}`"));
    }
    this.#words.reverse();
  }

  #block(depth: number): Block | undefined {
    const kind = this.#next;
    if (kind !== "if" && kind !== "with" && kind !== "range") return undefined;
    this.#words.pop();
    const head = { kind, ...this.#action(depth), body: this.#parts(depth) } as const;
    const hasElse = this.#take("else");
    // `else if` shares its `end` with the first `if`.
    const chained = hasElse && this.#block(depth + 1);
    if (chained) return { ...head, otherwise: [chained] };
    if (hasElse) this.#expectNoMore();
    const otherwise = hasElse ? this.#parts(depth) : [];
    if (!this.#take("end")) this.#fail(`\`${kind}\` has no \`end\``, head.line);
    this.#expectNoMore();
    return { ...head, otherwise };
  }

  #action(depth: number): Action {
    const sign = this.#words.findLastIndex((each) => each === ":=" || each === "=");
    const [operator, ...left] = sign < 0 ? [] : this.#words.splice(sign);
    const variables = left.reverse().filter((each) => each !== ",");
    if (!variables.every((each) => /^\$[^.]*$/.test(each)))
      this.#fail("only `$name` can be assigned");
    const term = this.#pipeline(depth);
    this.#expectNoMore();
    return { line: this.#lineOfWords, term, variables, isDeclaration: operator === ":=" };
  }

  /** `a | f b` is `f b a`. */
  #pipeline(depth: number, piped?: Term): Term {
    if (depth > maxDepth) this.#fail(`nesting exceeds ${maxDepth} levels`);
    const isGroup = this.#next === "(";
    let term = this.#term(depth);
    const operands: Term[] = [];
    while (![undefined, "|", ")"].includes(this.#next)) operands.push(this.#term(depth));
    if (piped !== undefined) operands.push(piped);
    if (term.kind === "call" && !isGroup) term = { ...term, operands };
    else if (operands.length > 0) this.#fail("only a function takes arguments");
    return this.#take("|") ? this.#pipeline(depth + 1, term) : term;
  }

  #term(depth: number): Term {
    const text = this.#words.pop() ?? "";
    if (text === "(") {
      const inner = this.#pipeline(depth + 1);
      return this.#take(")") ? inner : this.#fail("`(` is not closed");
    }
    const value = constantOf(text);
    if (value !== undefined) return { kind: "constant", value };
    if (/^[a-z_]\w*$/i.test(text)) return { kind: "call", name: text, operands: [] };
    if (!/^[.$]/.test(text)) this.#fail("a value is missing or invalid");
    const [variable, ...fields] = text === "." ? [] : text.split(".");
    return { kind: "path", variable: variable || ".", fields };
  }

  get #next(): string | undefined {
    return this.#words.at(-1);
  }

  #take(expected: string): boolean {
    return this.#next === expected && this.#words.pop() !== undefined;
  }

  #expectNoMore(): void {
    if (this.#next !== undefined) this.#fail("unexpected token before `}}`");
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const match = pattern.exec(this.#text);
    if (match !== null) this.#advance(pattern.lastIndex);
    return match;
  }

  #advance(to: number): string {
    const passed = this.#text.slice(this.#at, to);
    this.#line += passed.split("\n").length - 1;
    this.#at = to;
    return passed;
  }

  #fail(what: string, line = this.#lineOfWords): never {
    throw new TemplateError(what, line);
  }
}

function constantOf(text: string): string | number | boolean | undefined {
  if (text.startsWith("`")) return text.slice(1, -1);
  if (!/^(?:"|-?\d|true$|false$)/.test(text)) return undefined;
  try {
    return JSON.parse(text.replace(/\\./g, (sign) => (sign === "\\x" ? "\\u00" : sign)));
  } catch {
    return undefined;
  }
}
