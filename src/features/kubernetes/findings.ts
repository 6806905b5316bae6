import type { GroupVersionKind } from "./object.ts";
import { type StatusCause, StatusError } from "./status.ts";

const maxFindings = 100;
const maxQuotedLength = 200;

/** Collects the errors and warnings of a request by field path, such as `spec.ports[0].port`. */
export class Findings {
  readonly errors: StatusCause[] = [];
  readonly warnings = new Set<string>();
  /** The warnings about settings that will not work. */
  readonly problems = new Set<string>();

  invalid(path: string, value: unknown, detail: string): void {
    this.add("FieldValueInvalid", path, `Invalid value: ${quote(value)}: ${detail}`);
  }

  required(path: string, detail = ""): void {
    this.add("FieldValueRequired", path, `Required value${detail && `: ${detail}`}`);
  }

  /** Also for a valid setting that Skein cannot honor. `detail` then includes the remedy. */
  forbidden(path: string, detail: string): void {
    this.add("FieldValueForbidden", path, `Forbidden: ${detail}`);
  }

  duplicate(path: string, value: unknown): void {
    this.add("FieldValueDuplicate", path, `Duplicate value: ${quote(value)}`);
  }

  notFound(path: string, value: unknown): void {
    this.add("FieldValueNotFound", path, `Not found: ${quote(value)}`);
  }

  /** Reports a value that is set and is not among the supported ones. */
  oneOf(path: string, value: string | undefined, supported: readonly string[]): void {
    if (value === undefined || supported.includes(value)) return;
    const detail = `supported values: ${supported.map(quote).join(", ")}`;
    this.add("FieldValueNotSupported", path, `Unsupported value: ${quote(value)}: ${detail}`);
  }

  add(reason: string, field: string, message: string): void {
    if (this.errors.length < maxFindings) this.errors.push({ reason, message, field });
  }

  /** For a difference that leaves the application working. The path may be empty. */
  warn(path: string, detail: string): void {
    if (this.warnings.size < maxFindings) this.warnings.add(path ? `${path}: ${detail}` : detail);
  }

  /**
   * For a setting that will not work. It is an alert while the object has it, provided that the
   * kind's `inspect` finds it too. Viewers can read `detail`.
   */
  alert(path: string, detail: string): void {
    this.warn(`will not work: ${path}`, detail);
    if (this.problems.size < maxFindings) this.problems.add(`${path}: ${detail}`);
  }

  throwIfInvalid({ group, kind }: GroupVersionKind, name: string): void {
    if (this.errors.length === 0) return;
    const list = this.errors.map(({ field, message }) => `${field}: ${message}`).join(", ");
    const summary = this.errors.length > 1 ? `[${list}]` : list;
    const message = `${kind}${group && `.${group}`} ${quote(name)} is invalid: ${summary}`;
    const details = { name, ...(group && { group }), kind, causes: this.errors };
    throw new StatusError("Invalid", message, details);
  }
}

function quote(value: unknown): string {
  const text = JSON.stringify(value ?? null);
  return text.length > maxQuotedLength ? `${text.slice(0, maxQuotedLength)}…` : text;
}
