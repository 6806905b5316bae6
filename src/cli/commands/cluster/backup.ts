// Implements `skein backup` and `skein restore`.

import { resolve } from "node:path";
import type { Change, NamespaceView } from "../../../api/contract/index.ts";
import { escapeControls } from "../../../lib/escape-controls.ts";
import { pluralize } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { voterCounts } from "../../../model/state/voter-counts.ts";
import {
  type BackupContent,
  isRestorable,
  readBackup,
  serializeBackup,
  writeBackup,
} from "../../backup/backup-file.ts";
import {
  prepareObjectRestore,
  type SavedObjects,
  saveObjects,
} from "../../backup/backup-objects.ts";
import {
  createLock,
  type PassphraseFlags,
  readPassphrase,
  type SavedValues,
  saveStoredValues,
} from "../../backup/backup-secrets.ts";
import { prepareBlobRestore, saveBlobs } from "../../backup/backup-synced-files.ts";
import { splitIntoBatches } from "../../backup/batches.ts";
import { prepareOwnerRestore } from "../../backup/restore-owners.ts";
import { deriveSeed, prepareStoredValueRestore } from "../../backup/restore-secrets.ts";
import { restoreStorageRecords } from "../../backup/restore-storage.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";

type Quota = NamespaceView["quota"];

/** File names that mean stdout. */
const standardOutput = ["-", "/dev/stdout"];

/** `skein backup FILE`: saves the desired state at one Raft log index. */
export async function backup(
  session: Session,
  file: string,
  flags: PassphraseFlags = {},
): Promise<void> {
  const committed = await session.client.call("backup", { signal: session.signal });
  const services = committed.services.filter(isRestorable);
  const lock = await createLock(session, flags);
  const content = {
    ...committed,
    services,
    ...(committed.hasObjects && (await saveObjects(session, lock))),
    ...(await saveStoredValues(session, services, lock)),
    ...(await saveBlobs(session, services)),
  };
  if (!content.isConfirmed) {
    session.note(
      "degraded: no quorum; the backup has this node's copy of the state, which may be stale\n",
    );
  }
  const isStdout = standardOutput.includes(file);
  if (isStdout) session.print(escapeControls(serializeBackup(content)), { verbatim: true });
  else writeBackup(resolve(session.workingDirectory, file), serializeBackup(content));
  const { index } = content;
  const report = isStdout ? session.note : session.print;
  report(
    session.output === "json"
      ? `${JSON.stringify({ file, index, services: services.length })}\n`
      : `Saved ${summarizeBackup(content)} as of log index ${index} in ${isStdout ? "this backup" : file}. It contains environment variables: keep it secret.\n`,
  );
}

/** `skein restore FILE`: recreates the content of a backup in this cluster. */
export async function restore(
  session: Session,
  file: string,
  { detach, ...flags }: PassphraseFlags & { readonly detach?: boolean },
): Promise<void> {
  const content = await readBackup(session, file);
  const files = prepareBlobRestore(session, content);
  const seed = deriveSeed(content, await readPassphrase(session, flags));
  const values = await prepareStoredValueRestore(
    session,
    { ...content, services: files.services },
    seed,
  );
  const { services } = values;
  const isTable = session.output !== "json";
  if (content.services.length === 0 && !content.objects && isTable)
    session.print(`${file} contains no services.\n`);
  const batches = splitIntoBatches(services);
  // Validate everything before changing anything.
  const jobs: string[] = [];
  for (const batch of batches) jobs.push(...(await checkServices(session, batch)));
  const objects = await prepareObjectRestore(session, content, seed);
  const quotas = await findMissingQuotas(session, content);
  const owners = await prepareOwnerRestore(session, content.owners);
  // A backup cannot tell whether the results of a job survived in its volume.
  if (jobs.length > 0) session.note(`These jobs run again: ${jobs.join(", ")}\n`);
  await files.store();
  await values.store();
  await restoreStorageRecords(session, content);
  const changes: Change[] = [];
  for (const batch of batches) {
    const { client, signal } = session;
    const body = { services: batch, dryRun: false };
    const applied = await client.call("applyServices", { query: { queue: "false" }, body, signal });
    if (session.output === "json") session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
    else session.print(describeChanges(applied, false));
    changes.push(...applied.changes);
  }
  await objects.store();
  await owners.store();
  await restoreSettings(session, { quotas, maxVoters: content.maxVoters });
  // The outcome of a job that already existed does not belong to this restore.
  const isOldJob = ({ action, namespace, name }: Change) =>
    action === "none" &&
    services.some(
      (each) => each.namespace === namespace && each.name === name && isImmediateJob(each),
    );
  const followed = changes.filter((change) => !isOldJob(change));
  if (!detach) await followNamespaces(session, followed);
}

/**
 * Dry-runs the services and returns the jobs that would start immediately.
 *
 * @throws CliError if a service exists with a different spec
 */
async function checkServices(
  { client, signal }: Session,
  services: readonly ServiceSpec[],
): Promise<readonly string[]> {
  const body = { services: [...services], dryRun: true };
  const { changes } = await client.call("applyServices", { body, signal });
  const other = changes.find(({ action }) => action === "update");
  if (other !== undefined) {
    const key = `${other.namespace}/${other.name}`;
    throw new CliError(
      "conflict",
      `Service ${key} already exists with a different spec. Restore into a new cluster, or remove it first: skein rm ${key}`,
    );
  }
  const nameOf = (service: { readonly namespace: string; readonly name: string }) =>
    `${service.namespace}/${service.name}`;
  const created = new Set(changes.filter(({ action }) => action === "create").map(nameOf));
  return services
    .filter(isImmediateJob)
    .map(nameOf)
    .filter((name) => created.has(name));
}

function isImmediateJob({ mode, schedule, isStopped }: ServiceSpec): boolean {
  return mode.kind.endsWith("-job") && schedule === undefined && isStopped !== true;
}

/**
 * Returns the quotas that are not set yet.
 *
 * @throws CliError if a namespace has a different quota
 */
async function findMissingQuotas(
  { client, signal }: Session,
  { quotas }: BackupContent,
): Promise<ReadonlyMap<string, Quota>> {
  const missing = new Map(Object.entries(quotas));
  if (missing.size === 0) return missing;
  for (const { namespace, quota } of await client.call("listNamespaces", { signal })) {
    const other = missing.get(namespace);
    if (other === undefined || Object.keys(quota).length === 0) continue;
    if (!isSameQuota(quota, other)) {
      throw new CliError(
        "conflict",
        `Namespace ${namespace} already has a different quota. Restore into a new cluster, or remove the quota first: skein ns quota ${namespace} --none`,
      );
    }
    missing.delete(namespace);
  }
  return missing;
}

function isSameQuota(left: Quota, right: Quota): boolean {
  const amounts = ["cpuMillis", "memoryBytes", "tasks", "services"] as const;
  return amounts.every((amount) => left[amount] === right[amount]);
}

async function restoreSettings(
  session: Session,
  {
    quotas,
    maxVoters,
  }: { readonly quotas: ReadonlyMap<string, Quota>; readonly maxVoters: number | null },
): Promise<void> {
  const { client, signal, output } = session;
  const print = (text: string) => {
    if (output !== "json") session.print(text);
  };
  // Set quotas after the services, so that services that already exceeded them are restored.
  for (const [namespace, quota] of quotas) {
    await client.call("setQuota", { params: { namespace }, body: quota, signal });
    print(`quota of namespace ${namespace} set\n`);
  }
  const count = voterCounts.find((allowed) => allowed === maxVoters);
  if (count === undefined) return;
  await client.call("setMaxVoters", { body: { maxVoters: count }, signal });
  print(`maximum number of voters set to ${count}\n`);
}

/** Summarizes a backup, as in "3 services and 1 quota". */
function summarizeBackup({
  services,
  quotas,
  maxVoters,
  values = [],
  objects,
}: SavedValues &
  SavedObjects & {
    readonly services: readonly unknown[];
    readonly quotas: object;
    readonly maxVoters: number | null;
  }): string {
  const kinds = Map.groupBy(
    values.filter(({ isCurrent }) => isCurrent),
    ({ kind }) => kind,
  );
  const parts = [
    pluralize(services.length, "service"),
    ...(objects ? [pluralize(objects.length, "Kubernetes object")] : []),
    ...[...kinds].map(([kind, { length }]) => pluralize(length, kind)),
    ...(Object.keys(quotas).length > 0 ? [pluralize(Object.keys(quotas).length, "quota")] : []),
    ...(maxVoters === null ? [] : ["the number of voters"]),
  ];
  return new Intl.ListFormat("en").format(parts);
}
