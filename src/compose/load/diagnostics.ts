import type { ManifestProblem, Position } from "../../model/spec/service-spec.ts";

/** More than this nobody reads; the rest shows once these are mended. */
const maxProblems = 100;

/** One line for people: `compose.yaml:7:5: unknown key …; did you mean …?` */
export function formatProblem(problem: ManifestProblem): string {
  const hint = problem.hint === undefined ? "" : `; ${problem.hint}`;
  return `${placeOf(problem.position)}: ${problem.message}${hint}`;
}

/** What to write instead. One that takes time to find is a function, called only if it is shown. */
type Hint = string | (() => string | undefined);

/** Collects what is wrong with a manifest, and what is worth knowing of one that is accepted. */
export class Diagnostics {
  readonly #allowIgnored: boolean;
  readonly #isLeftOut: boolean;
  readonly #withRemarks: boolean;
  readonly #problems = new Map<string, ManifestProblem>();
  readonly #notices = new Map<string, ManifestProblem>();
  readonly #broken = new Set<string>();

  constructor(options: {
    readonly allowIgnored: boolean;
    /** Of what is not deployed: it must be written well, but needs nothing that Skein cannot do. */
    readonly isLeftOut?: boolean;
    readonly withRemarks?: boolean;
  }) {
    this.#allowIgnored = options.allowIgnored;
    this.#isLeftOut = options.isLeftOut ?? false;
    this.#withRemarks = options.withRemarks ?? true;
  }

  problem(position: Position, message: string, hint?: Hint): void {
    if (this.#broken.has(placeOf(position))) return;
    add(this.#problems, { position, message, hint });
  }

  /** Keeps silent from now on about a value whose real trouble has been reported. */
  markBroken(position: Position): void {
    this.#broken.add(placeOf(position));
  }

  /** What has no effect, or another one than people expect. */
  notice(position: Position, message: string, hint?: Hint): void {
    add(this.#notices, { position, message, hint });
  }

  /** A notice of what is most likely meant so, or does no harm: nobody has to act on it. */
  remark(position: Position, message: string, hint?: Hint): void {
    if (this.#withRemarks) this.notice(position, message, hint);
  }

  /** A problem, unless the user asked to have what is not supported yet ignored. */
  notYet(position: Position, message: string, hint?: Hint): void {
    if (this.#isLeftOut) return;
    if (this.#allowIgnored) this.notice(position, `${message}, and is ignored`, hint);
    else this.problem(position, message, hint);
  }

  /**
   * What is not supported yet and protects data or access: without it something would be open or
   * lost, so it is a problem whatever the user asked to have ignored.
   */
  neverIgnored(position: Position, message: string, hint?: Hint): void {
    if (this.#isLeftOut) return;
    const why = this.#allowIgnored ? ", and is never ignored: it protects data or access" : "";
    this.problem(position, message + why, hint);
  }

  /** Whether further notices would not be kept, so that placing them is wasted. */
  get hasEnoughNotices(): boolean {
    return this.#notices.size >= maxProblems;
  }

  /** In the order of the files, lines and columns. */
  problems(): readonly ManifestProblem[] {
    return inOrder(this.#problems);
  }

  notices(): readonly ManifestProblem[] {
    return inOrder(this.#notices);
  }
}

function placeOf({ file, line, column }: Position): string {
  return `${file}:${line}:${column}`;
}

function add(
  target: Map<string, ManifestProblem>,
  { position, message, hint }: Omit<ManifestProblem, "hint"> & { readonly hint: Hint | undefined },
): void {
  const id = formatProblem({ position, message });
  // What an anchor holds is read once for each alias, and would be reported as often.
  if (target.size >= maxProblems || target.has(id)) return;
  const found = typeof hint === "function" ? hint() : hint;
  target.set(id, { position, message, ...(found !== undefined && { hint: found }) });
}

function inOrder(problems: ReadonlyMap<string, ManifestProblem>): readonly ManifestProblem[] {
  const files = [...new Set([...problems.values()].map((problem) => problem.position.file))];
  return [...problems.values()].sort(
    ({ position: left }, { position: right }) =>
      files.indexOf(left.file) - files.indexOf(right.file) ||
      left.line - right.line ||
      left.column - right.column,
  );
}
