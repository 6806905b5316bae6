import { type Abortable, whenCell } from "../../lib/index.ts";
import type { ReceiverStatus } from "../../model/state/automation/receiver.ts";
import { findAutomation, toUpdateCommand } from "../../model/state/automation/records.ts";
import { sameValue } from "../../model/state/index.ts";
import type { NotifierDeps } from "./deps.ts";

/** Commits a change to a receiver's status, if it makes a difference and the receiver exists. */
export async function writeStatus(
  { state, submit }: Pick<NotifierDeps, "state" | "submit">,
  name: string,
  change: (status: ReceiverStatus) => ReceiverStatus,
  options: Abortable,
): Promise<void> {
  const find = () => findAutomation(state.get(), "receiver", name);
  for (let receiver = find(); receiver !== undefined; receiver = find()) {
    const { status: before = { outbox: [] }, version } = receiver;
    const status = change(before);
    if (sameValue(status, before)) return;
    const outcome = await submit(toUpdateCommand(receiver, { status }), options);
    if (outcome.kind === "accepted") return;
    if (outcome.code !== "stale") throw new Error(outcome.message);
    await whenCell(state, () => find()?.version !== version, options);
  }
}
