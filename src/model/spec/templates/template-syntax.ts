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

export type TemplateTerm =
  | { readonly kind: "constant"; readonly value: string | number | boolean }
  /** Field access on a variable. `.` is the variable that `with` and `range` set. */
  | { readonly kind: "path"; readonly variable: string; readonly fields: readonly string[] }
  | { readonly kind: "call"; readonly name: string; readonly operands: readonly TemplateTerm[] };

export type TemplateAction = {
  readonly line: number;
  readonly term: TemplateTerm;
  /** The variables to assign. If there are any, the value is not printed. */
  readonly variables: readonly string[];
  readonly isDeclaration: boolean;
};

export type TemplateBlock = TemplateAction & {
  readonly kind: "if" | "with" | "range";
  readonly body: readonly TemplateNode[];
  readonly otherwise: readonly TemplateNode[];
};

export type TemplateNode = string | (TemplateAction & { readonly kind: "value" }) | TemplateBlock;

const maxDepth = 100;
const closing = /\s+-\}\}\s*|\s*\}\}/y;
const token = /\s*("(?:[^"\\\n]|\\.)*"|`[^`]*`|:=|[=|(),]|-\d+|[$.\p{L}\p{N}_]+)/uy;

/**
 * Parses a template. A {@link TemplateError} gives the line but quotes no content, which may be
 * secret.
 */
export function parseTemplate(text: string): readonly TemplateNode[] {
  return new Parser(text).parse();
}

class Parser {
  readonly #text: string;
  #offset = 0;
  #line = 1;
  /** The remaining tokens of the current action, in reverse order. */
  #tokens: string[] = [];
  #actionLine = 1;

  constructor(text: string) {
    this.#text = text;
  }

  parse(): readonly TemplateNode[] {
    const parts = this.#parts(0);
    if (this.#next !== undefined) this.#fail(`unexpected \`${this.#next}\``);
    return parts;
  }

  /** Parses up to `else`, `end` or the end of the input. */
  #parts(depth: number): TemplateNode[] {
    const parts: TemplateNode[] = [];
    for (;;) {
      const start = this.#text.indexOf("{{", this.#offset);
      const plain = this.#advance(start < 0 ? this.#text.length : start);
      if (start < 0) return [...parts, plain];
      parts.push(this.#match(/\{\{(-\s)?/y)?.[1] ? plain.trimEnd() : plain);
      if (this.#match(/\/\*.*?\*\/(?:\s-\}\}\s*|\}\})/sy)) continue;
      this.#readTokens();
      if (this.#next === "else" || this.#next === "end") return parts;
      parts.push(this.#block(depth + 1) ?? { kind: "value", ...this.#action(depth) });
    }
  }

  #readTokens(): void {
    this.#actionLine = this.#line;
    while (!this.#match(closing)) {
      this.#tokens.push(this.#match(token)?.[1] ?? this.#fail("`{{` is not closed by `}}`"));
    }
    this.#tokens.reverse();
  }

  #block(depth: number): TemplateBlock | undefined {
    const kind = this.#next;
    if (kind !== "if" && kind !== "with" && kind !== "range") return undefined;
    this.#tokens.pop();
    const head = { kind, ...this.#action(depth), body: this.#parts(depth) } as const;
    const hasElse = this.#take("else");
    // `else if` shares its `end` with the first `if`.
    const chained = hasElse && this.#block(depth + 1);
    if (chained) return { ...head, otherwise: [chained] };
    if (hasElse) this.#expectEnd();
    const otherwise = hasElse ? this.#parts(depth) : [];
    if (!this.#take("end")) this.#fail(`\`${kind}\` has no \`end\``, head.line);
    this.#expectEnd();
    return { ...head, otherwise };
  }

  #action(depth: number): TemplateAction {
    const sign = this.#tokens.findLastIndex((each) => each === ":=" || each === "=");
    const [operator, ...left] = sign < 0 ? [] : this.#tokens.splice(sign);
    const variables = left.reverse().filter((each) => each !== ",");
    if (!variables.every((each) => /^\$[^.]*$/.test(each)))
      this.#fail("only `$name` can be assigned");
    const term = this.#pipeline(depth);
    this.#expectEnd();
    return { line: this.#actionLine, term, variables, isDeclaration: operator === ":=" };
  }

  /** `a | f b` is `f b a`. */
  #pipeline(depth: number, piped?: TemplateTerm): TemplateTerm {
    if (depth > maxDepth) this.#fail(`nesting exceeds ${maxDepth} levels`);
    const isGroup = this.#next === "(";
    let term = this.#term(depth);
    const operands: TemplateTerm[] = [];
    while (![undefined, "|", ")"].includes(this.#next)) operands.push(this.#term(depth));
    if (piped !== undefined) operands.push(piped);
    if (term.kind === "call" && !isGroup) term = { ...term, operands };
    else if (operands.length > 0) this.#fail("only a function takes arguments");
    return this.#take("|") ? this.#pipeline(depth + 1, term) : term;
  }

  #term(depth: number): TemplateTerm {
    const text = this.#tokens.pop() ?? "";
    if (text === "(") {
      const inner = this.#pipeline(depth + 1);
      return this.#take(")") ? inner : this.#fail("`(` is not closed");
    }
    const value = parseConstant(text);
    if (value !== undefined) return { kind: "constant", value };
    if (/^[a-z_]\w*$/i.test(text)) return { kind: "call", name: text, operands: [] };
    if (!/^[.$]/.test(text)) this.#fail("a value is missing or invalid");
    const [variable, ...fields] = text === "." ? [] : text.split(".");
    return { kind: "path", variable: variable || ".", fields };
  }

  get #next(): string | undefined {
    return this.#tokens.at(-1);
  }

  #take(expected: string): boolean {
    return this.#next === expected && this.#tokens.pop() !== undefined;
  }

  #expectEnd(): void {
    if (this.#next !== undefined) this.#fail("unexpected token before `}}`");
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#offset;
    const match = pattern.exec(this.#text);
    if (match !== null) this.#advance(pattern.lastIndex);
    return match;
  }

  #advance(to: number): string {
    const passed = this.#text.slice(this.#offset, to);
    this.#line += passed.split("\n").length - 1;
    this.#offset = to;
    return passed;
  }

  #fail(message: string, line = this.#actionLine): never {
    throw new TemplateError(message, line);
  }
}

function parseConstant(text: string): string | number | boolean | undefined {
  if (text.startsWith("`")) return text.slice(1, -1);
  if (!/^(?:"|-?\d|true$|false$)/.test(text)) return undefined;
  try {
    return JSON.parse(text.replace(/\\./g, (sign) => (sign === "\\x" ? "\\u00" : sign)));
  } catch {
    return undefined;
  }
}
