// Implements `skein rollback` without a service, which returns a project to an earlier release.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import { describeKeptDatabase, listRollbackWarnings } from "../../../lib/rollback-warnings.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { listProjectServices } from "../../project/project-services.ts";
import { withConfirmedRollback } from "../../rollout/confirm-rollback.ts";
import { fetchRelease, followDeploy } from "../../rollout/follow-deploy.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { type Session, show } from "../../session/session.ts";

type Options = YesFlag & {
  readonly to?: string;
  readonly data?: true;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
  readonly force?: true;
};
type Result = RouteResponse<"rollBackProject">;

export async function rollBackProject(
  session: Session,
  { to, data, dryRun = false, detach = false, force, yes }: Options,
): Promise<void> {
  if (force)
    throw new CliError(
      "usage",
      "--force is only for a database. Name its service, or leave out the flag.",
    );
  const { client, signal } = session;
  const { namespace } = await listProjectServices(session, "roll back");
  if (to !== undefined && !/^[1-9]\d{0,8}$/.test(to))
    throw new CliError("usage", `"${to}" is not a release. See: skein history -n ${namespace}`);
  const body = { to: to === undefined ? undefined : Number(to), dryRun, withData: data };
  const applied = await withConfirmedRollback(session, { yes }, (confirmation) =>
    client.call("rollBackProject", {
      params: { namespace },
      body: { ...body, ...confirmation },
      signal,
    }),
  );
  const { changes, target, undone } = applied;
  if (applied.needsRestore) {
    const { rollBackWithData } = await import("./rollback-data.ts");
    return await rollBackWithData(
      session,
      { namespace, planned: applied },
      { dryRun, detach, yes },
    );
  }
  if (data) session.note("notice: no later version has run on the data, so it stays as it is\n");
  if (undone !== undefined) await noteUndone(session, namespace, undone);
  else if (changes.length === 0) session.note(describeNoDifference(namespace, applied));
  else if (session.output !== "json")
    session.print(`${namespace}: back to release ${target}\n${describeChanges(applied, dryRun)}`);
  for (const warning of listRollbackWarnings(namespace, applied))
    session.note(`warning: ${warning}\n`);
  if (changes.length === 0 && target !== undefined) await noteNewerData(session, namespace, target);
  if (changes.length === 0 || dryRun || detach) return show(session, applied, () => "");
  const names = new Set(changes.map(({ name }) => name));
  await followDeploy(session, { namespace, names, applied, warnings: applied.notices ?? [] });
}

/** The services may be back already, while their data is not. */
async function noteNewerData(session: Session, namespace: string, target: number): Promise<void> {
  const release = await fetchRelease(session, namespace, target);
  if (!release?.hasData) return;
  session.note(
    `warning: a later version has run on the data. To return that too: skein rollback --to ${target} --data -n ${namespace}\n`,
  );
}

/** Says that the cluster has gone back by itself, and how to change more than it did. */
async function noteUndone(session: Session, namespace: string, number: number): Promise<void> {
  const { client, signal } = session;
  const releases = await client.call("listReleases", { params: { namespace }, signal });
  const findBefore = (limit: number) =>
    releases.find((each) => each.number < limit && each.outcome === "succeeded");
  const current = findBefore(number);
  // A rollback stands for the release that it restored. Those in between were abandoned.
  let origin = current;
  while (origin?.source !== undefined) origin = findBefore(origin.source + 1);
  const further = origin && findBefore(origin.number);
  const lines = [`release ${number} of ${namespace} was already rolled back. Nothing is changed.`];
  const { services: members = [], dataRemedy } =
    releases.find((each) => each.number === number) ?? {};
  if (dataRemedy !== undefined) lines.push(dataRemedy);
  for (const { name, exception, previous, wasRolledBack } of members) {
    if (wasRolledBack) continue;
    if (exception === "database" && previous !== undefined)
      lines.push(describeKeptDatabase(namespace, { name, revision: previous }));
    if ((exception === "failure_action" || exception === "store") && current?.isRestorable) {
      const cause = exception === "store" ? "another member of its store" : "its failure_action";
      lines.push(
        `${name} did not go back, because of ${cause}. To take it along: skein rollback --to ${current.number} -n ${namespace}`,
      );
    }
  }
  if (further?.isRestorable)
    lines.push(`To go back further: skein rollback --to ${further.number} -n ${namespace}`);
  session.note(`notice: ${lines.join("\n  ")}\n`);
}

function describeNoDifference(namespace: string, { target, databases }: Result): string {
  const services = databases.length === 0 ? "the services" : "the other services";
  return `notice: ${services} of ${namespace} are as in release ${target} already. Nothing is changed. To choose another release with --to, see: skein history -n ${namespace}\n`;
}
