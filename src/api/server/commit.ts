import type { Command, Outcome } from "../../model/state/index.ts";
import { rejectionError } from "../contract/problem.ts";
import type { CallerContext } from "./handler.ts";

/** Submits a command, or queues it if there is no quorum. @throws CodedError `queued`, `no_quorum` */
export type SubmitOrQueue = (
  command: Command,
  options: CallerContext & { readonly mayQueue: boolean },
) => Promise<Outcome>;

export type QueueableRequest = CallerContext & {
  readonly query: { readonly queue: "true" | "false" };
};

/** Commits a command on behalf of the caller and returns its Raft index. */
export async function commit(
  submit: (command: Command, options: CallerContext) => Promise<Outcome>,
  command: Command,
  { author, from, signal }: CallerContext,
): Promise<number> {
  return acceptedIndex(await submit(command, { author, from, signal }));
}

/** Like {@link commit}, but without a quorum the command is queued if the request allows it. */
export async function commitOrQueue(
  change: SubmitOrQueue,
  command: Command,
  { author, from, query, signal }: QueueableRequest,
): Promise<number> {
  const mayQueue = query.queue === "true";
  return acceptedIndex(await change(command, { author, from, mayQueue, signal }));
}

/** @throws ApiError if the state machine rejected the command. */
export function acceptedIndex(outcome: Outcome): number {
  if (outcome.kind === "accepted") return outcome.index;
  throw rejectionError(outcome);
}
