// Variable interpolation, as defined by the Compose Specification.

/** Far above any hand-written value. Stops runaway expansion. */
const maxResultLength = 2 ** 20;
const maxNesting = 20;
const variableName = /[A-Za-z_][A-Za-z0-9_]*/y;

export type Interpolation =
  | {
      readonly kind: "text";
      readonly text: string;
      /** Variables without a value or default, each with the index of its `$`. */
      readonly missing: readonly { readonly name: string; readonly dollar: number }[];
    }
  | {
      readonly kind: "failed";
      readonly message: string;
      readonly hint?: string;
      readonly dollar: number;
    };

/**
 * Replaces `$NAME`, `${NAME}`, `${NAME:-default}`, `${NAME-default}`, `${NAME:?message}`,
 * `${NAME?message}`, `${NAME:+other}`, `${NAME+other}` and `$$`. Any other `$` is kept. Positions
 * are zero-based indexes of dollar signs, which are the same in the file and in the parsed value,
 * however it is quoted.
 */
export function interpolate(
  text: string,
  environment: Readonly<Record<string, string>>,
): Interpolation {
  if (!text.includes("$")) return { kind: "text", text, missing: [] };
  const reader = new Interpolator(text, environment);
  try {
    return { kind: "text", text: reader.read(), missing: reader.missing };
  } catch (error) {
    if (error instanceof InterpolationError) {
      const { message, hint, dollar } = error;
      return { kind: "failed", message, dollar, ...(hint !== undefined && { hint }) };
    }
    throw error;
  }
}

/**
 * Returns the message and hint for an unset variable. A name that is not upper case is not quoted,
 * since it may be the rest of a password that contains a dollar sign.
 */
export function describeMissingVariable(name: string): readonly [message: string, hint?: string] {
  const end = "is not set and defaults to an empty string";
  if (/^[A-Z_][A-Z0-9_]*$/.test(name)) return [`the variable \`${name}\` ${end}`];
  return [`the variable after this \`$\` ${end}`, "write `$$` for a literal dollar sign"];
}

/** Unwinds the recursion; never leaves this file. */
class InterpolationError extends Error {
  readonly dollar: number;
  readonly hint: string | undefined;

  constructor(dollar: number, message: string, hint?: string) {
    super(message);
    this.dollar = dollar;
    this.hint = hint;
  }
}

class Interpolator {
  readonly missing: { name: string; dollar: number }[] = [];
  readonly #text: string;
  readonly #environment: Readonly<Record<string, string>>;
  #offset = 0;
  #dollars = 0;

  constructor(text: string, environment: Readonly<Record<string, string>>) {
    this.#text = text;
    this.#environment = environment;
  }

  read(): string {
    return this.#readUntilEnd({ nesting: 0, isUsed: true });
  }

  /** `isUsed` is false inside an unused default, which only has to be well-formed. */
  #readUntilEnd(context: { readonly nesting: number; readonly isUsed: boolean }): string {
    // Appending to a string would keep 32 bytes for each character.
    const parts: string[] = [];
    let length = 0;
    // Balanced braces, as in `{"a": 1}`, are part of the text.
    let openBraces = 0;
    while (this.#offset < this.#text.length) {
      const character = this.#text.charAt(this.#offset);
      if (character === "}" && openBraces === 0 && context.nesting > 0) break;
      if (character === "{") openBraces += 1;
      if (character === "}") openBraces -= 1;
      let part = character;
      if (character === "$") part = this.#readDollar(context);
      else this.#offset += 1;
      parts.push(part);
      length += part.length;
      if (length > maxResultLength) {
        throw new InterpolationError(
          this.#dollars - 1,
          "the value is longer than 1 MiB after interpolation",
          "mount large content as a file",
        );
      }
    }
    return parts.join("");
  }

  #readDollar(context: { readonly nesting: number; readonly isUsed: boolean }): string {
    const dollar = this.#dollars;
    this.#dollars += 1;
    this.#offset += 1;
    const next = this.#text.charAt(this.#offset);
    if (next === "$") {
      this.#dollars += 1;
      this.#offset += 1;
      return "$";
    }
    if (next === "{") {
      this.#offset += 1;
      return this.#readBraces({ ...context, dollar });
    }
    const name = this.#readName();
    return name === undefined ? "$" : this.#value(name, { ...context, dollar });
  }

  #readBraces(context: {
    readonly nesting: number;
    readonly isUsed: boolean;
    readonly dollar: number;
  }): string {
    const { dollar, isUsed, nesting } = context;
    if (nesting >= maxNesting) {
      throw new InterpolationError(
        dollar,
        `variables are nested more than ${maxNesting} deep`,
        "use fewer nested defaults",
      );
    }
    const name = this.#readName();
    if (name === undefined) {
      throw new InterpolationError(
        dollar,
        "`${` is not followed by the name of a variable",
        "write `$$` for a literal dollar sign",
      );
    }
    const operator = /:?[-?+]/y;
    operator.lastIndex = this.#offset;
    const sign = operator.exec(this.#text)?.[0] ?? "";
    this.#offset += sign.length;

    const value = Object.hasOwn(this.#environment, name) ? this.#environment[name] : undefined;
    const isSet = value !== undefined && !(sign.startsWith(":") && value === "");
    const isOperandUsed = sign !== "" && isUsed && (sign.endsWith("+") ? isSet : !isSet);
    const operand =
      sign === "" ? "" : this.#readUntilEnd({ nesting: nesting + 1, isUsed: isOperandUsed });
    const after = this.#text.charAt(this.#offset);
    if (after !== "}") {
      if (after === "")
        throw new InterpolationError(
          dollar,
          "`${` is not closed with `}`",
          "close it, or write `$$` for a literal dollar sign",
        );
      const hint = "write `}`, `-`, `?`, `+`, `:-`, `:?` or `:+`";
      throw new InterpolationError(
        dollar,
        `the name after \`\${\` is followed by \`${after}\``,
        hint,
      );
    }
    this.#offset += 1;

    if (sign === "") return this.#value(name, context);
    if (sign.endsWith("+")) return isSet ? operand : "";
    if (isSet) return value;
    if (sign.endsWith("?") && isUsed) {
      const reason = operand === "" ? "" : `: "${operand}"`;
      throw new InterpolationError(
        dollar,
        `the variable \`${name}\` must have a value${reason}`,
        "set it in the environment or in `.env`",
      );
    }
    return operand;
  }

  #readName(): string | undefined {
    variableName.lastIndex = this.#offset;
    const name = variableName.exec(this.#text)?.[0];
    this.#offset += name?.length ?? 0;
    return name;
  }

  #value(name: string, context: { readonly isUsed: boolean; readonly dollar: number }): string {
    const value = Object.hasOwn(this.#environment, name) ? this.#environment[name] : undefined;
    if (value === undefined && context.isUsed) {
      this.missing.push({ name, dollar: context.dollar });
    }
    return value ?? "";
  }
}
