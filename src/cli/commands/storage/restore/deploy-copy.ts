// Deploys the services of a project's copy, into which its backup is then restored.

import type { BackupSource } from "../../../../api/contract/storage/volume-backups.ts";
import { selectUntil } from "../../../../features/backups/order.ts";
import { codeOf } from "../../../../lib/index.ts";
import { followRollout } from "../../../rollout/follow.ts";
import { CliError } from "../../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../../session/confirm.ts";
import type { NamedData } from "../../../session/resolve-data.ts";
import type { Session } from "../../../session/session.ts";
import { fetchProjectBackups } from "./list-backups.ts";

type Copy = {
  readonly project: NamedData;
  readonly to: string;
  readonly source: BackupSource;
  readonly wanted: { readonly id?: string | undefined; readonly atMs?: number | undefined };
};

/** Returns false, and does nothing, if the namespace has services already. */
export async function deployCopy(session: Session, copy: Copy, { yes }: YesFlag): Promise<boolean> {
  const { client, signal, note } = session;
  const { project, to } = copy;
  const from = project.name;
  const deployed = await client.call("listServices", { query: { namespace: to }, signal });
  if (deployed.length > 0) return false;
  await requireBackup(session, copy);
  const request = (more: { readonly dryRun: boolean; readonly version?: number }) =>
    client.call("promoteProject", {
      params: { namespace: from },
      body: { to, isWhole: true, isCopy: true, ...more },
      signal,
    });
  const plan = await request({ dryRun: true });
  const names = plan.images.map(({ name }) => name);
  const left = project.records.filter(
    ({ namespace, locations }) => namespace === to && locations.length > 0,
  );
  const lines = [
    `${to} gets these services of ${from}, and then the data of its backup: ${names.join(", ")}.`,
    plan.onlyInSource.length > 0 && `These jobs are left out: ${plan.onlyInSource.join(", ")}.`,
    left.length > 0 &&
      `That replaces data which ${to} has from before: ${left.map(({ name }) => name).join(", ")}.`,
    "The copy has no published ports, host names or backups, and its scheduled jobs are suspended.",
    `It has the variables and secrets of ${from}, so it can reach the same outside services, such as mail.`,
  ];
  note(`${lines.filter(Boolean).join("\n")}\n`);
  const refusal = "Nothing was changed. To deploy this copy, add --yes.";
  await confirm(session, { yes, question: "Copy it?", refusal });
  const { changes, release } = await request({ dryRun: false, version: plan.version });
  await followRollout(session, new Set(names), { namespace: to, isUpdate: true, changes, release });
  await excludeAnonymousVolumes(session, to);
  return true;
}

/** A mistyped id or time must not leave an empty copy behind. */
async function requireBackup(session: Session, { project, source, wanted }: Copy): Promise<void> {
  const all = await fetchProjectBackups(session, project, source);
  const early = all.flatMap((backup) => selectUntil([backup], wanted.atMs));
  if (early.some(({ id }) => (wanted.id ?? id).startsWith(id))) return;
  const { name } = project;
  throw new CliError(
    "not_found",
    `${name} has no such backup. See: skein volume snapshots ${name}/`,
  );
}

/** They have no settings in a spec, so only an admin's rule keeps them out of the backups. */
async function excludeAnonymousVolumes({ client, signal, note }: Session, namespace: string) {
  const records = await client.call("listStorage", { signal });
  const names = records
    .filter((record) => record.namespace === namespace && record.hasBackups)
    .map(({ name }) => name);
  if (names.length === 0) return;
  const rules = names.map((name) => ({ name, isOff: true as const }));
  try {
    await client.call("updateClusterBackup", { body: { kind: "cover", rules }, signal });
  } catch (error) {
    if (codeOf(error) !== "forbidden") throw error;
    note(
      `warning: ${names.join(", ")} will be backed up, unless an admin runs: skein backup --exclude ${namespace}/\n`,
    );
  }
}
