// Recreates the desired state of a backup in a cluster.

import type { Change, NamespaceView } from "../../api/contract/index.ts";
import { hasReason } from "../../api/contract/problem.ts";
import { restoreAutomations, restoreNodeSettings } from "../../client/backup/backup-automations.ts";
import type { BackupContent } from "../../client/backup/backup-format.ts";
import { prepareObjectRestore } from "../../client/backup/backup-objects.ts";
import { prepareBlobRestore } from "../../client/backup/backup-synced-files.ts";
import { selectFinished, splitServicesIntoBatches } from "../../client/backup/batches.ts";
import { assumeFinishedJobs } from "../../client/backup/legacy-finished-jobs.ts";
import {
  isStateFull,
  restoreLimits,
  withRaisedLimits,
} from "../../client/backup/restore-limits.ts";
import { prepareOwnerRestore } from "../../client/backup/restore-owners.ts";
import { prepareStoredValueRestore } from "../../client/backup/restore-secrets.ts";
import { restoreStorageRecords } from "../../client/backup/restore-storage.ts";
import { differsOnlyByNewDefaults } from "../../features/services/changed-defaults/previous-spec.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { serviceKeyOf } from "../../model/state/cluster-state.ts";
import { isPrivateRange } from "../../model/state/network/address-range.ts";
import { voterCounts } from "../../model/state/voter-counts.ts";
import { describeChanges } from "../output/format-changes.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

type Quota = NamespaceView["quota"];

/** Checks for conflicts. Nothing changes until `store` is called, which returns the changes to follow. */
export async function prepareRestore(
  session: Session,
  content: BackupContent,
  seed: Uint8Array | undefined,
) {
  const files = prepareBlobRestore(session, content);
  const values = await prepareStoredValueRestore(
    session,
    { ...content, services: files.services },
    seed,
  );
  const { services } = values;
  const batches: ServiceSpec[][] = [];
  const created: ServiceSpec[] = [];
  // Only a backup of 0.5 or older lacks the list of finished jobs.
  const hasOldDefaults = content.finished === undefined;
  for (const batch of splitServicesIntoBatches(services)) {
    const checked = await checkServices(session, batch, hasOldDefaults);
    batches.push(checked.specs);
    created.push(...checked.created);
  }
  const objects = await prepareObjectRestore(session, content, seed);
  const quotas = await findMissingQuotas(session, content);
  const owners = await prepareOwnerRestore(session, content);
  await warnOfLostPrivateRange(session, content);
  const allFinished = content.finished ?? assumeFinishedJobs(services, session.now());
  noteJobs(
    session,
    created,
    new Set(allFinished.map(serviceKeyOf)),
    content.finished !== undefined,
  );
  const store = async (options?: { readonly loadsData: boolean }) => {
    await restoreLimits(session, content.limits);
    await restoreNodeSettings(session, content.automations ?? []);
    await files.store();
    await values.store();
    await restoreStorageRecords(session, content, options);
    const changes: Change[] = [];
    for (const batch of batches) {
      const { client, signal } = session;
      const finished = selectFinished(batch, allFinished);
      const body = { services: batch, dryRun: false, ...(finished.length > 0 && { finished }) };
      const applied = await owners.withPorts(() =>
        withRaisedLimits(session, () =>
          client.call("applyServices", { query: { queue: "false" }, body, signal }),
        ),
      );
      if (session.output === "json") session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
      else session.print(describeChanges(applied, false));
      changes.push(...applied.changes);
    }
    await owners.withPorts(objects.store);
    await owners.store();
    await restoreSettings(session, { quotas, maxVoters: content.maxVoters });
    await restoreAutomations(session, content.automations ?? [], seed);
    // The outcome of a job that already existed does not belong to this restore.
    const isOldJob = ({ action, namespace, name }: Change) =>
      action === "none" &&
      services.some(
        (each) => each.namespace === namespace && each.name === name && isImmediateJob(each),
      );
    return changes.filter((change) => !isOldJob(change));
  };
  return { store };
}

/** A backup cannot tell whether the work of a finished job is in the restored data. */
function noteJobs(
  { note }: Session,
  created: readonly ServiceSpec[],
  finished: ReadonlySet<string>,
  isRecorded: boolean,
) {
  const isFinished = (spec: ServiceSpec) => finished.has(serviceKeyOf(spec));
  const starting = created.filter((spec) => isImmediateJob(spec) && !isFinished(spec));
  if (starting.length > 0) note(`These jobs run again: ${starting.map(serviceKeyOf).join(", ")}\n`);
  const commands = created.filter(isFinished).map((spec) => {
    const key = serviceKeyOf(spec);
    return isImmediateJob(spec) ? `  skein job run ${key}\n` : `  skein restart ${key}\n`;
  });
  if (commands.length === 0) return;
  const rule = isRecorded
    ? "Finished jobs do not run again."
    : "The backup does not record which jobs had finished, so these count as finished.";
  note(`${rule} If the restored data lacks their work, run them:\n${commands.join("")}`);
}

/** The range belongs to a cluster from its creation, so a restore cannot bring it back. */
export async function warnOfLostPrivateRange(
  { client, note, signal }: Session,
  { privateRange }: Pick<BackupContent, "privateRange">,
): Promise<void> {
  if (privateRange === undefined) return;
  const { addressRange } = await client.call("status", { signal });
  if (addressRange === undefined || isPrivateRange(addressRange)) return;
  note(
    `warning: the services had private addresses in ${privateRange}, but this cluster's range is ${addressRange}. Applications that trust only private addresses will refuse their neighbours. If you have such, restore into a new cluster with a private range\n`,
  );
}

/**
 * Dry-runs the services, and returns the specs to apply and those that would be created. A service
 * that has only gained this release's defaults since the backup keeps them.
 *
 * @throws CliError if a service exists with a different spec
 */
async function checkServices(
  session: Session,
  services: readonly ServiceSpec[],
  hasOldDefaults: boolean,
) {
  const changes = await previewChanges(session, services).catch((error: unknown) => {
    if (!isStateFull(error)) throw error;
    return previewWhenFull(session, services);
  });
  // A migration that has failed is an update without a changed field: it runs again.
  const updates = changes.filter(
    ({ action, fields }) => action === "update" && fields !== undefined,
  );
  const different = new Set(updates.map(serviceKeyOf));
  const specs: ServiceSpec[] = [];
  for (const spec of services)
    specs.push(
      different.has(serviceKeyOf(spec))
        ? await requireUpgraded(session, spec, hasOldDefaults)
        : spec,
    );
  const created = new Set(changes.filter(({ action }) => action === "create").map(serviceKeyOf));
  return { specs, created: services.filter((spec) => created.has(serviceKeyOf(spec))) };
}

/** Returns the present spec of a service that differs from its backup, if the defaults explain that. */
async function requireUpgraded(
  { client, signal }: Session,
  saved: ServiceSpec,
  hasOldDefaults: boolean,
): Promise<ServiceSpec> {
  if (hasOldDefaults) {
    const { namespace, name } = saved;
    const { spec } = await client.call("getService", { params: { namespace, name }, signal });
    if (differsOnlyByNewDefaults(saved, spec)) return spec;
  }
  const key = serviceKeyOf(saved);
  throw new CliError(
    "conflict",
    `Service ${key} already exists with a different spec. Restore into a new cluster, or remove it first: skein rm ${key}`,
  );
}

/** If a port is reserved, tries the new services without ports: their owners are not restored yet. */
async function previewChanges(
  { client, signal }: Session,
  services: readonly ServiceSpec[],
): Promise<readonly Change[]> {
  const preview = async (specs: readonly ServiceSpec[]) => {
    const body = { services: [...specs], dryRun: true };
    return (await client.call("applyServices", { body, signal })).changes;
  };
  try {
    return await preview(services);
  } catch (error) {
    if (!hasReason(error, "port_reserved")) throw error;
    const existing = new Set((await client.call("listServices", { signal })).map(serviceKeyOf));
    return await preview(
      services.map((spec) => (existing.has(serviceKeyOf(spec)) ? spec : withoutPorts(spec))),
    );
  }
}

/** The size is checked last, so the new services are valid. The restore will raise the limit. */
async function previewWhenFull(
  session: Session,
  services: readonly ServiceSpec[],
): Promise<readonly Pick<Change, "action" | "namespace" | "name" | "fields">[]> {
  const { client, signal } = session;
  const existing = new Set((await client.call("listServices", { signal })).map(serviceKeyOf));
  const kept = services.filter((spec) => existing.has(serviceKeyOf(spec)));
  const created = services
    .filter((spec) => !existing.has(serviceKeyOf(spec)))
    .map(({ namespace, name }) => ({ action: "create", namespace, name }) as const);
  return kept.length === 0 ? created : [...created, ...(await previewChanges(session, kept))];
}

function withoutPorts(spec: ServiceSpec): ServiceSpec {
  return { ...spec, ports: [], template: { ...spec.template, hostPorts: [] } };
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
