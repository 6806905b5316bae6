// Follows the moves of pooled volumes that the leader begins for a draining node.

import type { ProtectedVolumeView } from "../../../api/contract/storage/replication.ts";
import { fetchProtectedVolumes } from "../../../client/restore/follow-operation.ts";
import { formatStep } from "../../../client/restore/format-operation.ts";
import { createProgressReporter } from "../../../client/rollout/step-reporters.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";
import { distinctGroups, formatGroup } from "../storage/replication/format-protection.ts";

type Move = {
  view: ProtectedVolumeView;
  /** The last operation before the drain. Its failure does not count. */
  readonly earlier: number | undefined;
  readonly report: ReturnType<typeof createProgressReporter>;
};

export class DrainMoves {
  readonly #session: Session;
  readonly #node: string;
  readonly #moves: Set<Move>;

  constructor(session: Session, node: string, views: readonly ProtectedVolumeView[]) {
    this.#session = session;
    this.#node = node;
    const own = views.filter(({ primary, copies }) => primary === node && copies.length > 0);
    this.#moves = new Set(
      distinctGroups(own).map((view) => ({
        view,
        earlier: view.outcome?.id,
        report: createProgressReporter(session),
      })),
    );
  }

  /** The volumes that have not moved yet. */
  get volumes(): readonly string[] {
    return [...this.#moves].flatMap(({ view }) => [view.name, ...view.groupedWith]);
  }

  /** A sentence for each move that has failed or is impossible. */
  get #problems(): readonly string[] {
    return [...this.#moves].flatMap(({ view, earlier }) => {
      const { drainObstacle, outcome, operation } = view;
      if (drainObstacle) return `${formatGroup(view)} cannot move: ${drainObstacle}.`;
      if (outcome?.kind !== "move" || outcome.message === undefined) return [];
      // A retry that gets as far as sending data is progress.
      if (operation && (outcome.id === earlier || operation.transfer)) return [];
      return `The move of ${formatGroup(view)} to ${outcome.to} failed, and is retried: ${outcome.message}`;
    });
  }

  get isProgressing(): boolean {
    return this.#moves.size > this.#problems.length;
  }

  toError(): CliError {
    const node = this.#node;
    const lines = this.#problems.map((problem) => `\n  ${problem}`).join("");
    return new CliError(
      "not_placeable",
      `${node} still has ${this.volumes.join(", ")}, whose tasks keep running there. A drain continues once the cause is resolved. To cancel it: skein node resume ${node}${lines}`,
    );
  }

  /** Fetches the volumes again, and prints their progress. */
  async refresh(): Promise<void> {
    if (this.#moves.size === 0) return;
    const views = await fetchProtectedVolumes(this.#session);
    for (const move of this.#moves) {
      const view = views.find(({ name, copies }) => name === move.view.name && copies.length > 0);
      move.view = view ?? move.view;
      if (view?.operation) {
        const [step, progress] = formatStep(view);
        move.report(`${formatGroup(view)}: ${step}`, progress);
      } else if (view?.primary !== this.#node) {
        const verb = view?.outcome?.kind === "failover" ? "failed over" : "moved";
        if (view) move.report(`${formatGroup(view)}: ${verb} to ${view.primary}`);
        this.#moves.delete(move);
      }
    }
  }
}
