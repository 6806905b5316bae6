import { existsSync } from "node:fs";
import { hostname } from "node:os";
import type { Clock, ReadableCell } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { CopyLocation } from "../../transport/io/join/twin.ts";
import { defaultName } from "../settings.ts";

/** A supervisor starts a copy again and again; after so long without one nobody does any more. */
const toldMs = 600_000;

type Copy = {
  readonly where: CopyLocation;
  readonly atMs: number;
  readonly isSeenTo: () => boolean;
};

/** Remembers that a copy of this node was started, until that is seen to, or for a while. */
export class TwinWatch {
  readonly #clock: Clock;
  readonly #state: ReadableCell<ClusterState>;
  #last: Copy | undefined;

  constructor(clock: Clock, state: ReadableCell<ClusterState>) {
    this.#clock = clock;
    this.#state = state;
  }

  /** Of another machine's disk nothing shows here but its joining. */
  readonly met = (where: CopyLocation): void => {
    const { directory, host } = where;
    const isHere = host === hostname() && existsSync(directory);
    const before = this.#state.get().nodes;
    const hasJoined = () =>
      this.#state
        .get()
        .nodes.values()
        .some(({ id, name }) => name === defaultName(host) && !before.has(id));
    const isSeenTo = isHere ? () => !existsSync(directory) : hasJoined;
    this.#last = { where, atMs: this.#clock.monotonic(), isSeenTo };
  };

  /** What a person has to look at. */
  warnings(): readonly NodeWarning[] {
    if (this.#last === undefined) return [];
    const { where, atMs, isSeenTo } = this.#last;
    if (this.#clock.monotonic() - atMs > toldMs || isSeenTo()) {
      this.#last = undefined;
      return [];
    }
    return [
      nodeWarning(
        "node_copied",
        (node = "this node") =>
          `a copy of ${node}'s data directory was started in the last ten minutes: ${where.directory} on ${where.host}. It refused to run`,
        { remedy: "Delete the copy; that machine can join with a directory of its own" },
      ),
    ];
  }
}
