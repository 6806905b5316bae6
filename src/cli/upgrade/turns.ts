// Switches one node to another version, and waits for its verification and the cluster's health.

import {
  maxVerificationMs,
  type UpgradeRequest,
  type UpgradeStatus,
  upgradeStartTimeoutMs,
} from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import { type Move, whyUnwell } from "../../features/upgrade/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import type { Reached } from "./fleet.ts";
import { patiently, pollMs } from "./patiently.ts";

/**
 * Waits until all nodes are ready and there is a leader, so that one can safely restart. A daemon
 * that an earlier run restarted gets time to verify its version and to fall back.
 */
export function whenWell(session: Session, withinMs: number): Promise<readonly NodeView[]> {
  let awaited: string | undefined;
  const patience = {
    withinMs,
    graceMs: () => (awaited === undefined ? 0 : 2 * upgradeStartTimeoutMs),
  };
  return patiently(session, patience, async (wanted) => {
    const nodes = await session.client.call("listNodes", wanted);
    const restarted = nodes.find(({ status, isUpgrading }) => status !== "ready" && isUpgrading);
    if (restarted !== undefined && awaited === undefined) {
      awaited = restarted.name;
      session.note(`${awaited}: waiting for its daemon, which an upgrade has restarted\n`);
    }
    const why = whyUnwell(nodes);
    if (why === undefined) return nodes;
    throw new CliError(
      "conflict",
      `Cannot restart a daemon while ${why}. Bring nodes back, or remove those that are permanently gone. See: skein node ls`,
    );
  });
}

/** Waits until a node's verification ends and the cluster sees the resulting version. */
export async function afterTrial(
  session: Session,
  machine: Reached,
  watchMs: number,
): Promise<UpgradeStatus> {
  const patience = {
    withinMs: maxVerificationMs(watchMs) + upgradeStartTimeoutMs,
    everyMs: pollMs[machine.via],
  };
  const standing = await patiently(session, patience, async (wanted) => {
    const now = await machine.ask({ kind: "look" }, wanted);
    if (now.onTrial !== undefined) throw new Error("Its verification has not finished.");
    return now;
  }).catch(notBack(machine));
  await untilSeen(session, machine, standing.current.name);
  return standing;
}

function untilSeen(session: Session, machine: Reached, version: string): Promise<void> {
  return patiently(session, { withinMs: upgradeStartTimeoutMs }, async (wanted) => {
    const nodes = await session.client.call("listNodes", wanted);
    const node = nodes.find(({ name }) => name === machine.name);
    if (node?.status !== "ready" || node.version !== version)
      throw new Error(`The cluster does not see it running ${version}.`);
  }).catch(notBack(machine));
}

function notBack({ name }: Reached) {
  return (cause: unknown): never => {
    throw new CliError(
      "timed_out",
      `${name} did not come back; check the log of its daemon. ${messageOf(cause)}`,
      { cause },
    );
  };
}

/** Once the switch has started, the node completes it or falls back without this command. */
export async function takeTurn(
  session: Session,
  { machine, to }: Move<Reached>,
  question: Extract<UpgradeRequest, { watchMs: number }>,
): Promise<void> {
  await machine.ask(question, session).catch((error: unknown) => {
    // The daemon may have started the switch and exited before responding.
    if (codeOf(error) !== "unreachable") throw error;
  });
  if (to.isMute) return await untilSeen(session, machine, to.name);
  const { current, failure = "it was not reached" } = await afterTrial(
    session,
    machine,
    question.watchMs,
  );
  if (current.name === to.name) return;
  throw new CliError(
    "failed",
    `${to.name} failed on ${machine.name}: ${failure}. ${machine.name} is back on ${current.name}.\nThe full output is in that daemon's log. For the systemd service, run there: sudo journalctl -u skein`,
  );
}
