import {
  type Question,
  type Standing,
  startWithinMs,
  trialMs,
} from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import { type Move, whyUnwell } from "../../features/upgrade/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import type { Reached } from "./fleet.ts";
import { patiently, pollMs } from "./patiently.ts";

/**
 * The members, once all are ready and one leads: only then can one be missed. A daemon that an
 * earlier run has restarted gets the time to try its version, and to fall back.
 */
export function whenWell(session: Session, withinMs: number): Promise<readonly NodeView[]> {
  let awaited: string | undefined;
  const patience = {
    withinMs,
    graceMs: () => (awaited === undefined ? 0 : 2 * startWithinMs),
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
      `No daemon is stopped while ${why}. Bring machines back, or remove those that are gone for good. See: skein node ls`,
    );
  });
}

/** Waits for the verdict on a machine, and until the cluster sees it run the version that it chose. */
export async function afterTrial(
  session: Session,
  machine: Reached,
  watchMs: number,
): Promise<Standing> {
  const patience = { withinMs: trialMs(watchMs) + startWithinMs, everyMs: pollMs[machine.via] };
  const standing = await patiently(session, patience, async (wanted) => {
    const now = await machine.ask({ kind: "look" }, wanted);
    if (now.onTrial !== undefined) throw new Error("Its trial has not ended.");
    return now;
  }).catch(notBack(machine));
  await untilSeen(session, machine, standing.current.name);
  return standing;
}

function untilSeen(session: Session, machine: Reached, version: string): Promise<void> {
  return patiently(session, { withinMs: startWithinMs }, async (wanted) => {
    const nodes = await session.client.call("listNodes", wanted);
    const node = nodes.find(({ name }) => name === machine.name);
    if (node?.status !== "ready" || node.version !== version)
      throw new Error(`It is not seen to run ${version}.`);
  }).catch(notBack(machine));
}

function notBack({ name }: Reached) {
  return (cause: unknown): never => {
    throw new CliError(
      "timed_out",
      `${name} has not come back; the log of its daemon may say why. ${messageOf(cause)}`,
      { cause },
    );
  };
}

/** One machine's turn. It goes to its end without this command, whichever end that is. */
export async function takeTurn(
  session: Session,
  { machine, to }: Move<Reached>,
  question: Extract<Question, { watchMs: number }>,
): Promise<void> {
  await machine.ask(question, session).catch((error: unknown) => {
    // It may have begun, and stopped before its answer was out.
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
    `${to.name} has failed on ${machine.name}: ${failure}. ${machine.name} is back on ${current.name}.\nAll that it printed is in the log of that daemon. For the service, type there: sudo journalctl -u skein`,
  );
}
