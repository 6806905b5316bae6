// Implements `skein volume restore` for all data of a project or a service.

import { CliError } from "../../../session/cli-error.ts";
import type { NamedData } from "../../../session/resolve-data.ts";
import type { Session } from "../../../session/session.ts";
import { validateNamespace } from "../../../session/validate-namespace.ts";
import { type RestoreFlags, readRestoreRequest } from "../volume-backup.ts";
import { deployCopy } from "./deploy-copy.ts";
import { abortRestore, restoreData } from "./restore-data.ts";

export async function restoreProject(
  session: Session,
  named: NamedData,
  flags: RestoreFlags,
): Promise<void> {
  const { kind, name } = named;
  const scope = kind === "project" ? "project" : "service";
  const as = flags.as === undefined ? undefined : validateNamespace(flags.as.replace(/\/$/, ""));
  if (flags.abort) return await abortRestore(session, as ?? name, scope);
  const { source, body: choice } = await readRestoreRequest(session, flags);
  const body = { ...choice, as, scope } as const;
  const request = { volume: name, source, body };
  // A repeated command means its own backup, even if that is no longer the newest.
  const mayContinue = (flags.from ?? flags.at ?? flags.snapshot ?? as) === undefined;
  const continued = { ...request, body: { ...body, onlyContinue: true } };
  if (mayContinue && (await restoreData(session, continued, flags))) return;
  const mayDeploy =
    as !== undefined && scope === "project" && (flags.node ?? flags.replica) === undefined;
  const isNew =
    mayDeploy &&
    (await deployCopy(session, { project: named, to: as, source, wanted: choice }, flags));
  if (!(await restoreData(session, request, isNew ? { ...flags, yes: true } : flags)))
    throw new CliError("conflict", `${name} has just changed. Try again.`);
}
