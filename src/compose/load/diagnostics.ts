// Collects and formats the errors and notices of a manifest.

import type { ManifestProblem, Position } from "../../model/spec/service-spec.ts";

/** Further problems are dropped. They appear once these are fixed. */
const maxProblems = 100;
/** A message may quote a name or value of any length. */
const maxMessageLength = 4_000;

/** Formats one line: `compose.yaml:7:5: unknown key …; did you mean …?` */
export function formatProblem(problem: ManifestProblem): string {
  const hint = problem.hint === undefined ? "" : `; ${problem.hint}`;
  return `${formatPosition(problem.position)}: ${problem.message}${hint}`;
}

/** A suggested fix. An expensive one is a function, which is called only if the hint is shown. */
type Hint = string | (() => string | undefined);

/** Collects problems, which reject a manifest, and notices, which do not. */
export class Diagnostics {
  readonly #allowIgnored: boolean;
  readonly #isInactive: boolean;
  readonly #withRemarks: boolean;
  readonly #problems = new Map<string, ManifestProblem>();
  readonly #notices = new Map<string, ManifestProblem>();
  readonly #broken = new Set<string>();

  constructor(options: {
    readonly allowIgnored: boolean;
    /** For parts that are not deployed: they must be well-formed, but may be unsupported. */
    readonly isInactive?: boolean;
    readonly withRemarks?: boolean;
  }) {
    this.#allowIgnored = options.allowIgnored;
    this.#isInactive = options.isInactive ?? false;
    this.#withRemarks = options.withRemarks ?? true;
  }

  problem(position: Position, message: string, hint?: Hint): void {
    if (this.#broken.has(formatPosition(position))) return;
    add(this.#problems, { position, message, hint });
  }

  /** Suppresses further problems for a value whose root cause has been reported. */
  markBroken(position: Position): void {
    this.#broken.add(formatPosition(position));
  }

  /** Reports a setting that has no effect, or a surprising one. */
  notice(position: Position, message: string, hint?: Hint): void {
    add(this.#notices, { position, message, hint });
  }

  /**
   * Reports a notice that does not fail `lint --strict`. Use it for a new check of a setting that
   * an earlier release accepted silently, so that an upgrade breaks nobody's pipeline.
   */
  advisory(position: Position, message: string, hint?: Hint): void {
    add(this.#notices, { position, message, hint, isAdvisory: true });
  }

  /** Reports a low-priority notice about a setting that is probably intended or harmless. */
  remark(position: Position, message: string, hint?: Hint): void {
    if (this.#withRemarks) this.notice(position, message, hint);
  }

  /** Reports an unsupported setting: as a problem, or as a notice with `allowIgnored`. */
  unsupported(position: Position, message: string, hint?: Hint): void {
    if (this.#isInactive) return;
    if (this.#allowIgnored) this.notice(position, `${message}, and is ignored`, hint);
    else this.problem(position, message, hint);
  }

  /**
   * Reports an unsupported setting that protects data or access. Ignoring it could expose or lose
   * data, so it is a problem even with `allowIgnored`.
   */
  neverIgnored(position: Position, message: string, hint?: Hint): void {
    if (this.#isInactive) return;
    const why = this.#allowIgnored ? ", and is never ignored: it protects data or access" : "";
    this.problem(position, message + why, hint);
  }

  /** Whether further notices would be dropped, so that callers can skip locating them. */
  get isNoticeLimitReached(): boolean {
    return this.#notices.size >= maxProblems;
  }

  /** Sorted by file, line and column. */
  problems(): readonly ManifestProblem[] {
    return sortByPosition(this.#problems);
  }

  notices(): readonly ManifestProblem[] {
    return sortByPosition(this.#notices);
  }
}

function formatPosition({ file, line, column }: Position): string {
  return `${file}:${line}:${column}`;
}

function add(
  target: Map<string, ManifestProblem>,
  {
    position,
    message: whole,
    hint,
    isAdvisory,
  }: Omit<ManifestProblem, "hint"> & { readonly hint: Hint | undefined },
): void {
  if (target.size >= maxProblems) return;
  const message = shorten(whole);
  const id = formatProblem({ position, message });
  // An anchor's content is read once per alias, and would be reported each time.
  if (target.has(id)) return;
  const found = typeof hint === "function" ? hint() : hint;
  target.set(id, {
    position,
    message,
    ...(found !== undefined && { hint: found }),
    ...(isAdvisory && { isAdvisory }),
  });
}

function shorten(message: string): string {
  if (message.length <= maxMessageLength) return message;
  return `${message.slice(0, maxMessageLength / 2)}…${message.slice(-maxMessageLength / 2)}`;
}

function sortByPosition(
  problems: ReadonlyMap<string, ManifestProblem>,
): readonly ManifestProblem[] {
  const files = [...new Set([...problems.values()].map((problem) => problem.position.file))];
  return [...problems.values()].sort(
    ({ position: left }, { position: right }) =>
      files.indexOf(left.file) - files.indexOf(right.file) ||
      left.line - right.line ||
      left.column - right.column,
  );
}
