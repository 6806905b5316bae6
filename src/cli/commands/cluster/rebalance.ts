// Implements `skein rebalance`. The cluster finishes each move; this command only begins the next.

import { setTimeout as sleep } from "node:timers/promises";
import type { MoveView } from "../../../api/contract/cluster/capacity.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import { backoffMs, codeOf, pluralize } from "../../../lib/index.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";

type Plan = RouteResponse<"planRebalance">;

const nothingToMove = "No task needs to move, or can.\n";
const maxRetries = 5;

export async function rebalance(
  session: Session,
  { dryRun }: { readonly dryRun?: boolean },
): Promise<void> {
  const { client, signal } = session;
  if (dryRun) return show(session, await client.call("planRebalance", { signal }), formatPlan);
  const result = await moveAll(session).catch((error: unknown) => {
    if (!signal.aborted) throw error;
    throw new CliError(
      "interrupted",
      "Interrupted; the cluster finishes the current move. To continue: skein rebalance",
    );
  });
  const { length } = result.moves;
  const summary = length === 0 ? nothingToMove : `Moved ${pluralize(length, "task")}.\n`;
  show(session, result, () => summary + formatSkipped(result));
}

async function moveAll(session: Session): Promise<Plan> {
  const { client, signal } = session;
  const moves: MoveView[] = [];
  for (;;) {
    const { move, skipped } = await outlastElection(session, () =>
      client.call("beginMove", { signal }),
    );
    if (move === null) return { moves, skipped, isComplete: true };
    const { id, ...view } = move;
    session.note(`moving ${move.task} from ${move.from} to ${move.to}\n`);
    const poll = () =>
      outlastElection(session, () => client.call("awaitMove", { params: { id }, signal }));
    let outcome = await poll();
    while (outcome.state === "moving") outcome = await poll();
    if (outcome.state === "cancelled") {
      throw new CliError(
        "failed",
        `Stopped after ${pluralize(moves.length, "move")}: ${move.task} stays on ${move.from}. ${outcome.message}\nSee what happened on ${move.to}: skein events`,
      );
    }
    moves.push(view);
  }
}

/** Both calls are safe to repeat. */
async function outlastElection<Result>(
  { signal }: Session,
  call: () => Promise<Result>,
): Promise<Result> {
  for (let retry = 0; ; retry += 1) {
    try {
      return await call();
    } catch (error) {
      if (retry === maxRetries || codeOf(error) !== "no_quorum") throw error;
      await sleep(backoffMs(retry, { initialMs: 250, maxMs: 2_000 }), undefined, { signal });
    }
  }
}

function formatPlan(plan: Plan): string {
  const rows = plan.moves.map(({ task, from, to }) => [task, from, to]);
  const table = rows.length === 0 ? nothingToMove : formatTable(["TASK", "FROM", "TO"], rows);
  return `${table}${plan.isComplete ? "" : "More moves would follow.\n"}${formatSkipped(plan)}`;
}

function formatSkipped({ skipped }: Plan): string {
  return skipped.map(({ service, reason }) => `Not moved: ${service} ${reason}.\n`).join("");
}
