import type { ReachTarget, ReachView } from "../../../api/contract/index.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { findTask, resolveTaskSelector } from "../../session/find-task.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";

/**
 * `skein why SERVICE[.SLOT] --to NAME[:PORT][/udp]`: tests a connection between services. Exits
 * with 1 if it fails.
 */
export async function whyTo(session: Session, from: string, to: string): Promise<void> {
  const target = parseTarget(to);
  const { service, task } = await resolveTaskSelector(session, from);
  const body =
    task === undefined ? target : { ...target, task: (await findTask(session, from)).id };
  const params = { namespace: service.namespace, name: service.name };
  const view = await session.client.call("reach", { params, body, signal: session.signal });
  show(session, view, formatReachability);
  if (!view.reaches) session.setExitCode(exitCode.failed);
  await warnWithoutQuorum(session);
}

function parseTarget(text: string): ReachTarget {
  const [, host, port, protocol] =
    /^(\w[\w.-]{0,253})(?::([1-9]\d*))?(?:\/(tcp|udp))?$/.exec(text) ?? [];
  if (host === undefined || Number(port) > 65_535) {
    throw new CliError(
      "usage",
      `--to: invalid target "${text}". Use the name that the program connects to, and a port up to 65535: db:5432, db.other:5432, dns:53/udp, or just db`,
    );
  }
  return {
    host,
    ...(port && { port: Number(port) }),
    protocol: protocol === "udp" ? "udp" : "tcp",
  };
}

function formatReachability(view: ReachView): string {
  const groups = Map.groupBy(view.verdicts, ({ message, remedy, isTried, trial: probe }) =>
    [message, `${isTried ? "Tried" : "Not tried"}: ${probe}.`, remedy]
      .map((line) => (line === "" ? "" : `  ${line}\n`))
      .join(""),
  );
  const parts = [...groups].map(([text, verdicts]) => {
    const tasks = verdicts.flatMap(({ task, node }) => (task === null ? [] : `${task} on ${node}`));
    return tasks.length === 0 ? text : `${tasks.join(", ")}\n${text}`;
  });
  return `${formatHeadline(view)}\n${parts.join("")}`;
}

function formatHeadline({ from, to, reaches, verdicts }: ReachView): string {
  if (reaches)
    return `${from} ${verdicts.every(({ isTried }) => isTried) ? "reaches" : "should reach"} ${to}`;
  if (verdicts.every(({ cause }) => cause === null || cause === "not_known")) {
    return `It is not known whether ${from} reaches ${to}`;
  }
  const isPartial = verdicts.some(({ cause }) => cause === null);
  return `${from} does not reach ${to}${isPartial ? " from every task" : ""}`;
}
