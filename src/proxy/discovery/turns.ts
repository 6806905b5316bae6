// Balances service connections across the tasks behind a virtual IP.

import { type Random, randomBelow } from "../../lib/index.ts";
import { type Entry, listeners, takers } from "./directory.ts";
import { type NamedTask, type Protocol, ranks } from "./name-table.ts";

export type Wanted = {
  readonly protocol: Protocol;
  readonly port: number;
  /** The kernel's fast path has already given local containers their share. */
  readonly isPastShortcut: boolean;
};

type Round = { readonly tasks: readonly NamedTask[]; turn: number };

/** Keeps a round-robin cursor for each address and port. */
export class Turns {
  readonly #random: Random;
  readonly #rounds = new WeakMap<Entry, Map<string, Round>>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Yields the next task, followed by the fallbacks to try if it fails. */
  *order(entry: Entry, wanted: Wanted): Iterable<NamedTask> {
    const round = this.#roundOf(entry, wanted);
    const { tasks, turn } = round;
    const first = tasks[turn % tasks.length];
    if (first === undefined) return;
    round.turn += 1;
    yield first;
    // Start at random. Otherwise the failed task's successor would get a double share.
    const start = randomBelow(this.#random, tasks.length);
    const spare = listeners(entry, wanted.protocol, wanted.port).filter(
      (task) => (task.rank ?? 0) <= ((first.rank ?? 0) | ranks.unattended),
    );
    const others = new Set([...tasks.slice(start), ...tasks, ...spare]);
    others.delete(first);
    yield* others;
  }

  #roundOf(entry: Entry, { protocol, port, isPastShortcut }: Wanted): Round {
    const rounds = this.#rounds.get(entry) ?? new Map<string, Round>();
    const key = `${protocol} ${port} ${isPastShortcut}`;
    const known = rounds.get(key);
    if (known !== undefined) return known;
    const all = takers(entry, protocol, port);
    const rest = isPastShortcut ? all.filter(({ here }) => here?.address === undefined) : all;
    const tasks = rest.length > 0 ? rest : all;
    const round = { tasks, turn: randomBelow(this.#random, tasks.length) };
    this.#rounds.set(entry, rounds.set(key, round));
    return round;
  }
}
