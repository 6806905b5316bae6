import { Cell, type Clock, elapsedMs } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import {
  type DatedVerdict,
  type ImageCheck,
  rescanMsOf,
  unavailable,
  type Verdict,
} from "./image-check.ts";

type Options = {
  readonly run: (check: ImageCheck) => Promise<Verdict>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

type Entry = { readonly verdict: DatedVerdict; readonly spec: ImageCheck["spec"] };
type Queue = { readonly slots: Semaphore; readonly pending: Map<string, Promise<DatedVerdict>> };

const maxEntries = 2_000;
const maxRunning = 4;
const maxPending = 200;
const denialTtlMs = 300_000;

/** Runs each check once for all callers, and to its end even if they stop waiting. */
export class VerdictCache {
  /** Counts the checks that have passed, whoever asked for them. */
  readonly passes = new Cell(0);
  readonly #options: Options;
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** Each scanner has its own, so that one that hangs delays no other check. */
  readonly #queues = new WeakMap<ImageCheck["settings"], Queue>();

  constructor(options: Options) {
    this.#options = options;
  }

  async get(check: ImageCheck): Promise<DatedVerdict> {
    const entry = this.#entries.get(check.id);
    if (entry && this.#isValid(entry, check)) return entry.verdict;
    const { slots, pending } = this.#queues.getOrInsertComputed(check.settings, () => ({
      slots: new Semaphore(maxRunning),
      pending: new Map(),
    }));
    if (pending.size >= maxPending && !pending.has(check.id)) {
      const full = unavailable(
        `${maxPending} other images wait for their check`,
        "Try again later.",
      );
      return { ...full, atMs: this.#options.clock.now() };
    }
    return await pending.getOrInsertComputed(check.id, () =>
      this.#run(check, slots).finally(() => pending.delete(check.id)),
    );
  }

  hasPassed(check: ImageCheck): boolean {
    const entry = this.#entries.get(check.id);
    return entry?.verdict.outcome === "allowed" && this.#isValid(entry, check);
  }

  #isValid({ verdict, spec }: Entry, check: ImageCheck): boolean {
    const ageMs = elapsedMs(verdict.atMs, this.#options.clock.now());
    if (ageMs >= rescanMsOf(check.policy)) return false;
    // The user may have corrected the spec in response to a denial.
    return verdict.outcome === "allowed" || (ageMs < denialTtlMs && sameValue(spec, check.spec));
  }

  async #run(check: ImageCheck, slots: Semaphore): Promise<DatedVerdict> {
    const { run, clock, signal } = this.#options;
    using _slot = await slots.acquire({ signal });
    const verdict = { ...(await run(check)), atMs: clock.now() };
    this.#entries.delete(check.id);
    // An image can be signed at any moment, but its content never changes.
    if (verdict.outcome === "allowed" || (verdict.outcome === "denied" && check.kind === "scanner"))
      this.#entries.set(check.id, { verdict, spec: check.spec });
    const [oldest = ""] = this.#entries.keys();
    if (this.#entries.size > maxEntries) this.#entries.delete(oldest);
    if (verdict.outcome === "allowed") this.passes.set(this.passes.get() + 1);
    return verdict;
  }
}
