import type { Change, ServiceView } from "../../../../api/contract/index.ts";
import { ServiceError } from "./errors.ts";

/** A service that was accepted and that no view shows for so long is not there any more. */
const unseenPatienceMs = 10_000;

/** The replicas that were asked for, and the entry of the log that says so. */
export type Scaled = { readonly replicas: number; readonly index: number };

/** Tells when what is followed is taken away, or changed into something else, by others. */
export class OthersWatch {
  readonly #names: ReadonlySet<string>;
  readonly #seen = new Set<string>();
  readonly #wanted = new Set<string>();
  readonly #revisions: Map<string, number>;

  constructor(names: ReadonlySet<string>, changes: readonly Change[]) {
    this.#names = names;
    this.#revisions = new Map(
      changes.flatMap(({ name, revision }) =>
        revision === undefined ? [] : [[name, revision] as const],
      ),
    );
  }

  look(services: readonly ServiceView[], waitedMs: number): void {
    const present = new Set(services.map(({ name }) => name));
    const gone = [...this.#names].find(
      // Another node than the one that accepted it may not know of it yet.
      (name) => !present.has(name) && (this.#seen.has(name) || waitedMs > unseenPatienceMs),
    );
    if (gone !== undefined) throw overtaken(gone, "removed");
    for (const name of present) this.#seen.add(name);
  }

  /** The revision that is followed. A roll-back that is seen first has made one more already. */
  followed({ name, revision, rollout }: ServiceView): number {
    return this.#revisions.get(name) ?? (rollout === "rolled_back" ? revision - 1 : revision);
  }

  compare(services: readonly ServiceView[]): void {
    for (const { namespace, name, revision, spec } of services) {
      if (spec.isStopped !== true) this.#wanted.add(name);
      else if (this.#wanted.has(name)) throw overtaken(name, "stopped");
      const followed = this.#revisions.get(name) ?? revision;
      this.#revisions.set(name, followed);
      if (revision <= followed) continue;
      const what = `${name} was changed meanwhile, by another command: it is at revision ${revision} now, and this was about revision ${followed}. See: skein history ${namespace}/${name}`;
      throw new ServiceError(name, "conflict", what);
    }
  }

  /** A number of replicas holds for any revision, until somebody asks for another. */
  compareReplicas(services: readonly ServiceView[], { replicas, index }: Scaled): void {
    const changed = services.find(
      ({ desired, completed, version }) => desired + completed !== replicas && version > index,
    );
    if (changed === undefined) return;
    const { name, desired, completed, spec } = changed;
    const others = `scaled to ${desired + completed}`;
    throw overtaken(name, spec.isStopped === true ? "stopped" : others);
  }
}

function overtaken(name: string, what: string): ServiceError {
  return new ServiceError(name, "conflict", `${name} was ${what} meanwhile, by another command.`);
}
