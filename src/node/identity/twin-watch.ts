// Warns when another daemon was started with a copy of this node's data directory.

import { existsSync } from "node:fs";
import { hostname } from "node:os";
import type { Clock, ReadableCell } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { CopyLocation } from "../../transport/io/join/twin.ts";
import { defaultName } from "../settings.ts";

/**
 * A supervisor keeps restarting a copy, so this long without an attempt means that it has stopped.
 */
const toldMs = 600_000;

type Copy = {
  readonly where: CopyLocation;
  readonly atMs: number;
  readonly isSeenTo: () => boolean;
};

/** Remembers the last duplicate until it is resolved or the warning expires. */
export class TwinWatch {
  readonly #clock: Clock;
  readonly #state: ReadableCell<ClusterState>;
  #last: Copy | undefined;

  constructor(clock: Clock, state: ReadableCell<ClusterState>) {
    this.#clock = clock;
    this.#state = state;
  }

  /**
   * A local copy is resolved when it is deleted, and a remote one when its host joins as a new
   * node.
   */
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
        { remedy: "Delete the copy, then join that host with an empty data directory" },
      ),
    ];
  }
}
