// Implements `skein volume restore` for all data of a project or a service.

import { CliError } from "../../../session/cli-error.ts";
import type { NamedData } from "../../../session/resolve-data.ts";
import type { Session } from "../../../session/session.ts";
import { validateNamespace } from "../../../session/validate-namespace.ts";
import { type RestoreFlags, readRestoreRequest } from "../volume-backup.ts";
import { abortRestore, restoreData } from "./restore-data.ts";

export async function restoreProject(
  session: Session,
  { kind, name }: NamedData,
  flags: RestoreFlags,
): Promise<void> {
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
  if (!(await restoreData(session, request, flags)))
    throw new CliError("conflict", `${name} has just changed. Try again.`);
}
