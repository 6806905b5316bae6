// Evaluates Go templates, such as `{{.Task.Slot}}`, as Swarm does.

import { formatBytes } from "../../../lib/units.ts";
import {
  builtInFunctions,
  cannotFill,
  isTrue,
  printed,
  sortedEntries,
  type Value,
} from "./template-functions.ts";
import {
  type Action,
  type Block,
  type Part,
  parseTemplate,
  TemplateError,
  type Term,
} from "./template-syntax.ts";

/** The data available to a template, under Swarm's field names. */
export type TemplateFacts = {
  readonly Service: {
    readonly ID: string;
    readonly Name: string;
    readonly Labels: Map<string, string>;
  };
  readonly Node: {
    readonly ID: string;
    readonly Hostname: string;
    readonly Platform: { readonly Architecture: string; readonly OS: string };
  };
  readonly Task: { readonly ID: string; readonly Name: string; readonly Slot: string };
};

/** Additional single-argument functions, such as `env`. Their errors propagate. */
type Functions = Readonly<Record<string, (argument: string) => string>>;

type Scope = { readonly values: Map<string, Value>; readonly outer?: Scope };

/** Limits on evaluated terms and their characters, so that one template cannot stall the daemon. */
const maxSteps = 100_000;
const maxCharacters = 16 * 2 ** 20;

/** Expands a template, or throws a {@link TemplateError} with the line number. */
export function fillTemplate(text: string, facts: TemplateFacts, more: Functions = {}): string {
  const parts = parseTemplate(text);
  const filler = new Filler(more);
  try {
    return filler.fill(parts, { values: new Map(Object.entries({ ".": facts, $: facts })) });
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new TemplateError(error.message, filler.line);
  }
}

class Filler {
  line = 1;
  readonly #functions: Functions;
  #steps = 0;
  #characters = 0;

  constructor(functions: Functions) {
    this.#functions = functions;
  }

  fill(parts: readonly Part[], scope: Scope): string {
    return parts.map((part) => this.#part(part, scope)).join("");
  }

  #part(part: Part, scope: Scope): string {
    if (typeof part === "string") return this.#counted(part);
    this.line = part.line;
    const value = this.#value(part.term, scope);
    if (part.kind !== "value") return this.#block(part, value, scope);
    assign(part, [value], scope);
    return part.variables.length > 0 ? "" : printed(value);
  }

  #block(block: Block, value: Value, outer: Scope): string {
    const run = (parts: readonly Part[], values: readonly Value[], dot?: Value) => {
      const scope = { outer, values: new Map(dot === undefined ? [] : [[".", dot]]) };
      assign(block, values, scope);
      return this.fill(parts, scope);
    };
    if (!isTrue(value)) return run(block.otherwise, [value]);
    if (block.kind === "if") return run(block.body, [value]);
    if (block.kind === "with") return run(block.body, [value], value);
    if (!(value instanceof Map)) cannotFill("`range` only works on labels");
    return sortedEntries(value)
      .map((pair) => run(block.body, pair, pair[1]))
      .join("");
  }

  #value(term: Term, scope: Scope): Value {
    if (term.kind === "constant") return this.#counted(term.value);
    if (term.kind === "call") return this.#counted(this.#call(term.name, term.operands, scope));
    const start = holderOf(term.variable, scope).get(term.variable) ?? "";
    return this.#counted(term.fields.reduce(fieldOf, start));
  }

  #call(name: string, operands: readonly Term[], scope: Scope): Value {
    if (name === "and" || name === "or") {
      let last: Value = false;
      for (const operand of operands) {
        last = this.#value(operand, scope);
        if (isTrue(last) === (name === "or")) break;
      }
      return last;
    }
    const values = operands.map((each) => this.#value(each, scope));
    // Only `join` can produce far more text than its arguments.
    if (name === "join") for (const _ of values) this.#counted(values[0] ?? "");
    return (
      own(this.#functions, name)?.(printed(values[0])) ??
      own(builtInFunctions, name)?.(values) ??
      unknown(`function \`${name}\``)
    );
  }

  #counted<Counted extends Value>(value: Counted): Counted {
    this.#characters += printed(value).length;
    if (++this.#steps <= maxSteps && this.#characters <= maxCharacters) return value;
    return cannotFill(`evaluation exceeds ${maxSteps} steps or ${formatBytes(maxCharacters)}`);
  }
}

/** Binds variables. In `range`, one variable takes the value, and two take key and value. */
function assign({ variables, isDeclaration }: Action, values: readonly Value[], scope: Scope) {
  for (const [i, name] of variables.entries()) {
    const holder = isDeclaration ? scope.values : holderOf(name, scope);
    holder.set(name, values.at(i - variables.length) ?? "");
  }
}

function holderOf(variable: string, { values, outer }: Scope): Map<string, Value> {
  if (values.has(variable)) return values;
  return outer ? holderOf(variable, outer) : unknown(`variable \`${variable}\``);
}

function fieldOf(value: Value, name: string): Value {
  if (value instanceof Map) {
    return value.get(name) ?? cannotFill(`\`deploy.labels\` has no \`${name}\``);
  }
  if (typeof value !== "object") return unknown(`field \`${name}\``);
  return (
    own(value, name) ?? unknown(`field \`${name}\` (available: ${Object.keys(value).join(", ")})`)
  );
}

function own<Item>(record: Readonly<Record<string, Item>>, key: string): Item | undefined {
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

function unknown(what: string): never {
  throw new TemplateError(`unknown ${what}`);
}
