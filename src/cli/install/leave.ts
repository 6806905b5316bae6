// Drains the local node and removes it from the cluster during `skein uninstall`.

import type { ApiClient } from "../../api/client/client.ts";
import { type Clock, codeOf, messageOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { drainNode, StuckDrain } from "../commands/cluster/node.ts";
import { formatLeftData } from "../output/left-data.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/** A drained voter is replaced within seconds. */
const patienceMs = 20_000;
const lookMs = 500;

type Leaving = {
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
export async function leaveCluster(session: Session, leaving: Leaving): Promise<boolean> {
  const { client, name, isForced } = leaving;
  const params = { node: name };
  const { eligibility } = await client.call("getNode", { params, signal: session.signal });
  try {
    await drainNode({ ...session, client, print: () => undefined }, name, { detach: isForced });
    await untilReplaced(leaving, session.signal);
    await remove(leaving, session);
    return true;
  } catch (error) {
    if (isForced && !session.signal.aborted) {
      session.note(`${messageOf(error)}\n${stillListed(name)}`);
      return false;
    }
    const signal = timeoutSignal(patienceMs);
    await client.call("setEligibility", { params, body: { eligibility }, signal }).catch(() => {
      session.note(
        `${name} may still be drained. To schedule tasks on it again: skein node resume ${name}\n`,
      );
    });
    const why = error instanceof StuckDrain ? error.reasons : messageOf(error);
    throw new CliError("conflict", `${name} has not left its cluster. ${why}\n${forceHint}`);
  }
}

export const forceHint = "Nothing was removed. To continue anyway, add --force to this command.";

export function stillListed(name: string): string {
  return `If the cluster has other nodes, run on one of them: skein node rm --force ${name}\n`;
}

/** Waits until the node is no longer a voter, unless no node can replace it. */
async function untilReplaced({ client, clock }: Leaving, signal: AbortSignal): Promise<void> {
  const deadlineMs = clock.monotonic() + patienceMs;
  while (clock.monotonic() < deadlineMs) {
    const nodes = await client.call("listNodes", { signal });
    const spare = nodes.filter(({ role }) => role === "follower" || role === "learner");
    if (spare.some(({ isSelf }) => isSelf)) return;
    const isChanging = (nodes.length - spare.length) % 2 === 0;
    const hasSuccessor = spare.some(
      (each) => each.status === "ready" && each.eligibility === "active",
    );
    if (!isChanging && !hasSuccessor) return;
    await clock.sleep(lookMs, { signal });
  }
}

async function remove(leaving: Leaving, { signal, note }: Session): Promise<void> {
  const { client, name, isForced, isRemoved, clock } = leaving;
  const query = { force: isForced ? "true" : "false", self: "true" } as const;
  const deadlineMs = clock.monotonic() + patienceMs;
  while (!isRemoved()) {
    try {
      const left = formatLeftData(
        await client.call("removeNode", { params: { node: name }, query, signal }),
      );
      if (left !== "") note(left);
      return;
    } catch (error) {
      const isFinal = codeOf(error) === "conflict" || clock.monotonic() > deadlineMs;
      if (isFinal && !isRemoved()) throw error;
    }
    await clock.sleep(lookMs, { signal });
  }
}
