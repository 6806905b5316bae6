// Implements `skein queue`, for changes that wait on a node until there is a quorum.

import { ApiError, type QueuedChangeView } from "../../../api/contract/index.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show } from "../../session/session.ts";

/** `--no-queue`: fail immediately without a quorum. */
export type QueueFlags = { readonly queue?: boolean };

export function toQueueQuery({ queue = true }: QueueFlags): { readonly queue: "true" | "false" } {
  return { queue: queue ? "true" : "false" };
}

/** Runs `act` on each item in order. "Queued" errors are collected and thrown at the end. */
export async function forEachAllowingQueued<Item>(
  items: readonly Item[],
  act: (item: Item) => Promise<void>,
): Promise<void> {
  const queued: string[] = [];
  for (const item of items) {
    try {
      await act(item);
    } catch (error) {
      if (codeOf(error) !== "queued") throw error;
      queued.push(messageOf(error));
    }
  }
  if (queued.length > 0) throw new ApiError("queued", queued.join("\n"));
}

/** `skein queue ls` */
export async function listQueue(session: Session): Promise<void> {
  const changes = await session.client.call("listIntents", { signal: session.signal });
  show(session, changes, (views) =>
    views.length === 0
      ? "nothing is queued on this node\n"
      : formatQueueTable(views, session.now()),
  );
}

/** Prints the queued, uncommitted changes below the service list. */
export async function showQueued(session: Session): Promise<void> {
  if (session.output === "json") return;
  const changes = await session.client.call("listIntents", { signal: session.signal });
  const shown = changes.filter(
    ({ services }) =>
      session.namespace === undefined ||
      services.some((service) => service.startsWith(`${session.namespace}/`)),
  );
  if (shown.length > 0) session.print(`\n${formatQueueTable(shown, session.now())}`);
}

function formatQueueTable(changes: readonly QueuedChangeView[], nowMs: number): string {
  return formatTable(
    ["QUEUED", "NODE", "CHANGE", "BY", "AGE", "STATE"],
    changes.map(({ number, node, change, author, takenAt, message }) => [
      String(number),
      node,
      change,
      author,
      formatAge(takenAt, nowMs),
      message,
    ]),
  );
}

/** `skein queue cancel NUMBER …` */
export async function cancelQueued(session: Session, numbers: readonly string[]): Promise<void> {
  const parsed = numbers.map(parseQueueNumber);
  for (const number of parsed) {
    const params = { number };
    const cancelled = await session.client.call("cancelIntent", { params, signal: session.signal });
    session.print(
      session.output === "json"
        ? `${JSON.stringify({ cancelled: number })}\n`
        : `cancelled ${number}: ${cancelled.change}\n`,
    );
  }
}

/** `skein queue apply NUMBER`: applies a queued change even if it conflicts with later ones. */
export async function applyQueued(session: Session, text: string): Promise<void> {
  const params = { number: parseQueueNumber(text) };
  const { left } = await session.client.call("applyIntent", {
    params,
    body: {},
    signal: session.signal,
  });
  show(session, { left }, () =>
    left === null
      ? `applied ${params.number}. See: skein ls\n`
      : formatQueueTable([left], session.now()),
  );
  if (left !== null) {
    session.setExitCode(left.state === "refused" ? exitCode.conflict : exitCode.noQuorum);
  }
}

function parseQueueNumber(text: string): number {
  const number = Number(text);
  if (Number.isSafeInteger(number) && number > 0) return number;
  throw new CliError(
    "usage",
    `"${text}" is not the number of a queued change. See: skein queue ls`,
  );
}
