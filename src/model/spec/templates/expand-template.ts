// Evaluates Go templates, such as `{{.Task.Slot}}`, as Swarm does.

import { ExpansionBudget } from "../../../lib/expansion-budget.ts";
import { formatBytes } from "../../../lib/units.ts";
import {
  builtInFunctions,
  failTemplate,
  formatGoValue,
  isTruthy,
  sortedEntries,
  type TemplateValue,
} from "./template-functions.ts";
import {
  parseTemplate,
  type TemplateAction,
  type TemplateBlock,
  TemplateError,
  type TemplateNode,
  type TemplateTerm,
} from "./template-syntax.ts";

/** The data available to a template, under Swarm's field names. */
export type TemplateContext = {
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

type Scope = { readonly values: Map<string, TemplateValue>; readonly outer?: Scope };

/** Limits on evaluated terms and their characters, so that templates cannot stall the daemon. */
const maxSteps = 100_000;
const maxCharacters = 16 * 2 ** 20;

/** All templates of a container or a request share one, since their number is not limited. */
export function createTemplateBudget(): ExpansionBudget {
  return new ExpansionBudget(
    { values: maxSteps, length: maxCharacters },
    () => new TemplateError(`evaluation exceeds ${describeTemplateLimits()}`),
  );
}

export function describeTemplateLimits(): string {
  return `${maxSteps} steps or ${formatBytes(maxCharacters)}`;
}

/** Expands a template, or throws a {@link TemplateError} with the line number. */
export function expandTemplate(
  text: string,
  context: TemplateContext,
  functions: Functions = {},
  budget = createTemplateBudget(),
): string {
  const parts = parseTemplate(text);
  const evaluator = new Evaluator(functions, budget);
  try {
    return evaluator.expand(parts, {
      values: new Map(Object.entries({ ".": context, $: context })),
    });
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new TemplateError(error.message, evaluator.line);
  }
}

class Evaluator {
  line = 1;
  readonly #functions: Functions;
  readonly #budget: ExpansionBudget;

  constructor(functions: Functions, budget: ExpansionBudget) {
    this.#budget = budget;
    this.#functions = functions;
  }

  expand(parts: readonly TemplateNode[], scope: Scope): string {
    return parts.map((part) => this.#part(part, scope)).join("");
  }

  #part(part: TemplateNode, scope: Scope): string {
    if (typeof part === "string") return this.#charge(part);
    this.line = part.line;
    const value = this.#value(part.term, scope);
    if (part.kind !== "value") return this.#block(part, value, scope);
    assign(part, [value], scope);
    return part.variables.length > 0 ? "" : formatGoValue(value);
  }

  #block(block: TemplateBlock, value: TemplateValue, outer: Scope): string {
    const run = (
      parts: readonly TemplateNode[],
      values: readonly TemplateValue[],
      dot?: TemplateValue,
    ) => {
      const scope = { outer, values: new Map(dot === undefined ? [] : [[".", dot]]) };
      assign(block, values, scope);
      return this.expand(parts, scope);
    };
    if (!isTruthy(value)) return run(block.otherwise, [value]);
    if (block.kind === "if") return run(block.body, [value]);
    if (block.kind === "with") return run(block.body, [value], value);
    if (!(value instanceof Map)) failTemplate("`range` only works on labels");
    return sortedEntries(value)
      .map((pair) => run(block.body, pair, pair[1]))
      .join("");
  }

  #value(term: TemplateTerm, scope: Scope): TemplateValue {
    if (term.kind === "constant") return this.#charge(term.value);
    if (term.kind === "call") return this.#charge(this.#call(term.name, term.operands, scope));
    const start = findScope(term.variable, scope).get(term.variable) ?? "";
    return this.#charge(term.fields.reduce(readField, start));
  }

  #call(name: string, operands: readonly TemplateTerm[], scope: Scope): TemplateValue {
    if (name === "and" || name === "or") {
      let last: TemplateValue = false;
      for (const operand of operands) {
        last = this.#value(operand, scope);
        if (isTruthy(last) === (name === "or")) break;
      }
      return last;
    }
    const values = operands.map((each) => this.#value(each, scope));
    // Only `join` can produce far more text than its arguments.
    if (name === "join") for (const _ of values) this.#charge(values[0] ?? "");
    return (
      getOwn(this.#functions, name)?.(formatGoValue(values[0])) ??
      getOwn(builtInFunctions, name)?.(values) ??
      failUnknown(`function \`${name}\``)
    );
  }

  #charge<Result extends TemplateValue>(value: Result): Result {
    this.#budget.spend({ values: 1, length: formatGoValue(value).length });
    return value;
  }
}

/** Binds variables. In `range`, one variable takes the value, and two take key and value. */
function assign(
  { variables, isDeclaration }: TemplateAction,
  values: readonly TemplateValue[],
  scope: Scope,
) {
  for (const [i, name] of variables.entries()) {
    const holder = isDeclaration ? scope.values : findScope(name, scope);
    holder.set(name, values.at(i - variables.length) ?? "");
  }
}

function findScope(variable: string, { values, outer }: Scope): Map<string, TemplateValue> {
  if (values.has(variable)) return values;
  return outer ? findScope(variable, outer) : failUnknown(`variable \`${variable}\``);
}

function readField(value: TemplateValue, name: string): TemplateValue {
  if (value instanceof Map) {
    return value.get(name) ?? failTemplate(`\`deploy.labels\` has no \`${name}\``);
  }
  if (typeof value !== "object") return failUnknown(`field \`${name}\``);
  return (
    getOwn(value, name) ??
    failUnknown(`field \`${name}\` (available: ${Object.keys(value).join(", ")})`)
  );
}

function getOwn<Item>(record: Readonly<Record<string, Item>>, key: string): Item | undefined {
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

function failUnknown(what: string): never {
  throw new TemplateError(`unknown ${what}`);
}
