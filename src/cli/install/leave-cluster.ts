// Drains the local node and removes it from the cluster during `skein uninstall`.

import type { ApiClient } from "../../api/client/client.ts";
import { type Clock, codeOf, messageOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { drainNode, StuckDrainError } from "../commands/cluster/node.ts";
import { formatKeyHolderNotice } from "../output/key-holder-notice.ts";
import { formatStrandedData } from "../output/stranded-data.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/** A drained voter is replaced within seconds. */
const timeoutMs = 20_000;
const pollMs = 500;

type LeaveOptions = {
  /** A client of the local daemon. */
  readonly client: ApiClient;
  readonly name: string;
  readonly isForced: boolean;
  /** Whether the daemon has recorded its removal. It may exit before it responds. */
  readonly isRemoved: () => boolean;
  readonly clock: Clock;
};

/**
 * On failure, restores the node's eligibility and rejects. With force, resolves with false instead.
 */
export async function leaveCluster(session: Session, options: LeaveOptions): Promise<boolean> {
  const { client, name, isForced } = options;
  const params = { node: name };
  const { eligibility } = await client.call("getNode", { params, signal: session.signal });
  try {
    await drainNode({ ...session, client, print: () => undefined }, name, { detach: isForced });
    await waitForDemotion(options, session.signal);
    await remove(options, session);
    return true;
  } catch (error) {
    if (isForced && !session.signal.aborted) {
      session.note(`${messageOf(error)}\n${formatRemovalHint(name)}`);
      return false;
    }
    const signal = timeoutSignal(timeoutMs);
    await client.call("setEligibility", { params, body: { eligibility }, signal }).catch(() => {
      session.note(
        `${name} may still be drained. To schedule tasks on it again: skein node resume ${name}\n`,
      );
    });
    const reason = error instanceof StuckDrainError ? error.reasons : messageOf(error);
    throw new CliError("conflict", `${name} has not left its cluster. ${reason}\n${forceHint}`);
  }
}

export const forceHint = "Nothing was removed. To continue anyway, add --force to this command.";

export function formatRemovalHint(name: string): string {
  return `If the cluster has other nodes, run on one of them: skein node rm --force ${name}\n`;
}

/** Waits until the node is no longer a voter, unless no node can replace it. */
async function waitForDemotion(
  { client, clock }: LeaveOptions,
  signal: AbortSignal,
): Promise<void> {
  const deadlineMs = clock.monotonic() + timeoutMs;
  while (clock.monotonic() < deadlineMs) {
    const nodes = await client.call("listNodes", { signal });
    const nonVoters = nodes.filter(({ role }) => role === "follower" || role === "learner");
    if (nonVoters.some(({ isSelf }) => isSelf)) return;
    const isChanging = (nodes.length - nonVoters.length) % 2 === 0;
    const hasSuccessor = nonVoters.some(
      (each) => each.status === "ready" && each.eligibility === "active",
    );
    if (!isChanging && !hasSuccessor) return;
    await clock.sleep(pollMs, { signal });
  }
}

async function remove(options: LeaveOptions, { signal, note }: Session): Promise<void> {
  const { client, name, isForced, isRemoved, clock } = options;
  const query = { force: isForced ? "true" : "false", self: "true" } as const;
  const deadlineMs = clock.monotonic() + timeoutMs;
  while (!isRemoved()) {
    try {
      const removal = await client.call("removeNode", { params: { node: name }, query, signal });
      const left = formatStrandedData(removal);
      if (left !== "") note(left);
      if (removal.heldKey) note(formatKeyHolderNotice(name));
      return;
    } catch (error) {
      const isFinal = codeOf(error) === "conflict" || clock.monotonic() > deadlineMs;
      if (isFinal && !isRemoved()) throw error;
    }
    await clock.sleep(pollMs, { signal });
  }
}
