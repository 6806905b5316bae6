// Implements `skein rollback --data`, which is a restore that ends with the rollback.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { type Session, show } from "../../session/session.ts";
import { describePlan } from "../storage/restore/format-plan.ts";
import { noteRollback, requestPlan, restoreData } from "../storage/restore/restore-data.ts";

type Request = { readonly namespace: string; readonly planned: RouteResponse<"rollBackProject"> };
type Flags = YesFlag & { readonly dryRun: boolean; readonly detach: boolean };

export async function rollBackWithData(
  session: Session,
  { namespace, planned }: Request,
  { dryRun, ...flags }: Flags,
): Promise<void> {
  const body = { scope: "project", release: planned.target } as const;
  if (dryRun) {
    const { restore, warnings } = await requestPlan(session, namespace, { ...body, dryRun });
    for (const warning of warnings) session.note(`warning: ${warning}\n`);
    if (restore !== null) {
      await noteRollback(session, restore);
      return show(session, { ...planned, restore }, () => describePlan(restore, session.now()));
    }
  } else if (await restoreData(session, { volume: namespace, source: {}, body }, flags)) return;
  throw new CliError("conflict", `${namespace} has just changed. Try again.`);
}
