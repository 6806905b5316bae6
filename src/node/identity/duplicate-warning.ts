// Warns when another daemon was started with a copy of this node's data directory.

import { existsSync } from "node:fs";
import { hostname } from "node:os";
import type { Clock, ReadableCell } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { CopyLocation } from "../../transport/io/join/duplicate-node.ts";
import { defaultNodeName } from "../settings.ts";

/**
 * A supervisor keeps restarting a copy, so this long without an attempt means that it has stopped.
 */
const warningTtlMs = 600_000;

type Duplicate = {
  readonly location: CopyLocation;
  readonly atMs: number;
  readonly isResolved: () => boolean;
};

/** Remembers the last duplicate until it is resolved or the warning expires. */
export class DuplicateNodeTracker {
  readonly #clock: Clock;
  readonly #state: ReadableCell<ClusterState>;
  #last: Duplicate | undefined;

  constructor(clock: Clock, state: ReadableCell<ClusterState>) {
    this.#clock = clock;
    this.#state = state;
  }

  /**
   * A local copy is resolved when it is deleted, and a remote one when its host joins as a new
   * node.
   */
  readonly record = (location: CopyLocation): void => {
    const { directory, host } = location;
    const isLocal = host === hostname() && existsSync(directory);
    const before = this.#state.get().nodes;
    const hasJoined = () =>
      this.#state
        .get()
        .nodes.values()
        .some(({ id, name }) => name === defaultNodeName(host) && !before.has(id));
    const isResolved = isLocal ? () => !existsSync(directory) : hasJoined;
    this.#last = { location, atMs: this.#clock.monotonic(), isResolved };
  };

  warnings(): readonly NodeWarning[] {
    if (this.#last === undefined) return [];
    const { location, atMs, isResolved } = this.#last;
    if (this.#clock.monotonic() - atMs > warningTtlMs || isResolved()) {
      this.#last = undefined;
      return [];
    }
    return [
      nodeWarning(
        "node_copied",
        (node = "this node") =>
          `a copy of ${node}'s data directory was started in the last ten minutes: ${location.directory} on ${location.host}. It refused to run`,
        { remedy: "Delete the copy, or make its host another node with `skein node rejoin`" },
      ),
    ];
  }
}
