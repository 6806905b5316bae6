// Syncs a chart: Helm upgrades its release if the chart or its values have changed.

import { ApiError } from "../../../../api/contract/problem.ts";
import { ObjectClient } from "../../../../features/kubernetes/client/object-client.ts";
import { openLocalTransport } from "../../../../features/kubernetes/io/local-transport.ts";
import { nameOf } from "../../../../features/kubernetes/object.ts";
import { withTimeout } from "../../../../lib/async.ts";
import { assert, codeOf, messageOf } from "../../../../lib/index.ts";
import { emptyInventory } from "../../../../model/state/automation/source-inventory.ts";
import { upgradeTimeoutMinutes } from "../../render/limits.ts";
import { type ChartOutput, RenderError, renderFailure } from "../../render/rendered.ts";
import type { SyncChange, SyncRequest, SyncResult } from "../../sync/sync-request.ts";
import { refuseSkippedJobs, reviewHooks } from "../chart-directives.ts";
import { digestRevision, planNextRevision, planRelease, type Upgrade } from "../plan-release.ts";
import { hookEventsOf, type Release, withOwnership } from "../release.ts";
import { defaultReleaseName, historyOf, isPendingSync } from "../revisions.ts";
import { checkFirstRevision, checkOwners, checkSoleSource } from "./adoption.ts";
import { Helm } from "./helm.ts";
import { HelmWrites } from "./helm-writes.ts";
import { excuseInstallOnlyJobs, recordVanishedJobs } from "./install-only-jobs.ts";
import { convertTemplated, isTemplatedUnchanged } from "./legacy-templated-chart.ts";
import { checkReleaseSize, ReleaseStore } from "./release-store.ts";
import type { ChartSync, ReleaseSync } from "./release-sync.ts";
import { keepRotatedValues } from "./rotated-secrets.ts";

export async function syncRelease(base: ChartSync): Promise<SyncResult> {
  const { request, chart, kubernetes, caller } = base;
  using transport = openLocalTransport(kubernetes, caller, request);
  const api = new ObjectClient(transport, caller.signal);
  const release = chart.release ?? defaultReleaseName(request.source.name);
  const warnings = new Set<string>();
  const result = await convertAndSync({
    ...base,
    name: { namespace: request.namespace, release },
    api,
    store: new ReleaseStore(api),
    warn: (text) => warnings.add(text),
  });
  return { ...result, warnings: [...result.warnings, ...warnings] };
}

async function convertAndSync(sync: ReleaseSync): Promise<SyncResult> {
  const { request } = sync;
  const plan = readPlan(sync);
  const converted = plan.kind === "busy" ? undefined : await convertTemplated(sync);
  if (converted === undefined) return await runPlan(sync);
  const next = { ...sync, request: { ...request, inventory: converted.inventory } };
  if (!request.isDryRun || !isTemplatedUnchanged(sync)) return await runPlan(next);
  // A dry run has not stored the revision.
  return await applyRevision(
    next,
    await sync.chart.readOutput(converted.release),
    converted.number,
  );
}

function readPlan(sync: ReleaseSync) {
  const { inventory, corrects } = sync.request;
  const history = historyOf(sync.kubernetes.state.get(), sync.name);
  checkSoleSource(sync, history);
  return planRelease({
    history,
    inventory,
    release: sync.name.release,
    inputs: sync.chart.digest,
    isRequested: corrects === "all",
  });
}

async function runPlan(sync: ReleaseSync): Promise<SyncResult> {
  const { chart, name, store } = sync;
  const plan = readPlan(sync);
  switch (plan.kind) {
    case "upgrade":
      return await upgrade(sync, plan);
    case "deployed": {
      // Healing or pruning would leave the earlier pods with the later configuration.
      if (await isRolledBack(sync))
        return leaveUnchanged(
          sync,
          `The release ${name.release} was rolled back. It stays so until the chart or its values change, or you request a sync.`,
        );
      const output = await chart.readOutput(await store.read(plan.revision));
      if (output.signature !== plan.revision.signature)
        return await upgrade(sync, planNextRevision(historyOf(sync.kubernetes.state.get(), name)));
      const { number } = plan.revision;
      const excused = await excuseInstallOnlyJobs(recordVanishedJobs(sync, output, number));
      return await applyRevision(excused, await keepRotatedValues(sync, output), number);
    }
    case "failed": {
      const { description = "The release has failed" } = (await store.read(plan.revision)).info;
      throw releaseFailure(await chart.redact(description));
    }
    case "busy":
      throw new ApiError(
        "conflict",
        `The release ${name.release} is ${plan.revision.status}, by a Helm outside this source. The sync continues once that ends. If it was interrupted, roll the release back or uninstall it.`,
      );
    case "uninstalled":
      return leaveUnchanged(
        sync,
        `The release ${name.release} was uninstalled. Request a sync to install it again.`,
      );
  }
}

/** Helm marks a rollback only in the description of its revision. */
async function isRolledBack({ kubernetes, name, store }: ReleaseSync): Promise<boolean> {
  const last = historyOf(kubernetes.state.get(), name).at(-1);
  if (last === undefined || last.origin !== undefined) return false;
  const { description = "" } = (await store.read(last)).info;
  return description.startsWith("Rollback to ");
}

/** Nothing is stored and no hook runs unless the objects pass a dry run. */
async function upgrade(sync: ReleaseSync, plan: Upgrade): Promise<SyncResult> {
  const { request, chart, kubernetes, name, store } = sync;
  const history = historyOf(kubernetes.state.get(), name);
  if (plan.number === 2 && !plan.replaces && history[0]?.status === "failed")
    sync.warn(
      `The installation of ${name.release} did not finish. Helm now upgrades it, and runs no install hook again.`,
    );
  const pending = history.find(isPendingSync);
  if (pending && !plan.replaces && !request.isDryRun) await store.markInterrupted(pending);
  // A diff may run beside a sync.
  const helm = new Helm(sync, pending && request.isDryRun ? { ...plan, replaces: pending } : plan);
  const release = await helm.preview();
  const output = await chart.readOutput(release);
  refuseSkippedJobs(output);
  await checkReleaseSize(release);
  await checkFirstRevision(sync, release);
  const preview = await applyRevision(sync, output, plan.number, {
    corrects: "all",
    isDryRun: true,
  });
  await checkOwners(sync, output);
  if (!request.isDryRun) return await runHelm(sync, helm, plan);
  return { ...preview, changes: [...preview.changes, ...predictHooks(release, output)] };
}

async function runHelm(sync: ReleaseSync, helm: Helm, plan: Upgrade): Promise<SyncResult> {
  const { request, kubernetes, caller, name, api } = sync;
  const writes = new HelmWrites(sync, plan, async (output) => {
    // Helm applies every object, so an upgrade also corrects all drift.
    const result = await applyRevision(sync, output, plan.number, { corrects: "all" });
    await request.saveInventory(result.inventory);
    return result;
  });
  await api.ensureNamespace(name.namespace);
  const reason = new ApiError(
    "timed_out",
    `The hooks of the release ${name.release} have not finished after ${upgradeTimeoutMinutes} minutes. The source keeps waiting for them. Check their Jobs.`,
  );
  const limit = { timeoutMs: upgradeTimeoutMinutes * 60_000, signal: caller.signal, reason };
  try {
    await withTimeout(kubernetes.clock, limit, (signal) => helm.upgrade(writes.handle, { signal }));
  } catch (error) {
    await Promise.allSettled([writes.applied]);
    throw await settleFailure(sync, plan, writes, error);
  }
  // Helm only logs that it could not store the result of an installation.
  if (findRevision(sync, plan)?.status !== "deployed")
    throw new ApiError(
      "conflict",
      `Helm could not record the release ${name.release}. The next sync continues it.`,
    );
  await writes.deleteFinishedJobs();
  assert(writes.applied, "a release without objects is refused before Helm runs");
  const result = await writes.applied;
  return { ...result, changes: [...result.changes, ...writes.hooks.values().map(toHookChange)] };
}

/** Returns the error to report. Only a failure that Helm has recorded by itself is final. */
async function settleFailure(sync: ReleaseSync, plan: Upgrade, writes: HelmWrites, error: unknown) {
  const revision = findRevision(sync, plan);
  const isOfHelm = writes.failure === undefined && codeOf(error) === "render_failed";
  if (isOfHelm && revision?.status === "failed" && !revision.isInterrupted) {
    await writes.deleteFinishedJobs();
    return releaseFailure(messageOf(error));
  }
  const isUntouched = revision?.version === plan.replaces?.version;
  if (revision && !isUntouched && revision.status !== "deployed")
    await sync.store.markInterrupted(revision);
  return writes.failure ?? (isOfHelm ? new RenderError("unavailable", messageOf(error)) : error);
}

function findRevision({ kubernetes, name }: ReleaseSync, plan: Upgrade) {
  return historyOf(kubernetes.state.get(), name).find(
    ({ number, origin }) => origin && number === plan.number,
  );
}

function applyRevision(
  sync: ReleaseSync,
  output: ChartOutput,
  number: number,
  overrides: Partial<Pick<SyncRequest, "corrects" | "isDryRun">> = {},
): Promise<SyncResult> {
  const { request, chart, name } = sync;
  for (const text of [...output.warnings, ...reviewHooks(output)]) sync.warn(text);
  const digest = digestRevision(name.release, chart.digest, number);
  const objects = output.objects.map(({ object, place }) => ({
    object: withOwnership(object, name),
    place,
    digest,
  }));
  return sync.applyObjects({
    ...request,
    ...overrides,
    rendered: { ...chart, format: "helm", objects },
  });
}

function predictHooks({ info }: Release, { hooks }: ChartOutput): SyncChange[] {
  const operation = info.status === "pending-install" ? "install" : "upgrade";
  return hooks
    .filter(({ object }) => hookEventsOf(object).some((event) => event.endsWith(`-${operation}`)))
    .map(({ object }) => toHookChange({ kind: object.kind, name: nameOf(object) }));
}

function toHookChange({
  kind,
  name,
}: {
  readonly kind: string;
  readonly name: string;
}): SyncChange {
  return { resource: `${kind}/${name}`, action: "create", details: ["hook"] };
}

function leaveUnchanged({ request }: ReleaseSync, warning: string): SyncResult {
  return { inventory: request.inventory ?? emptyInventory, changes: [], warnings: [warning] };
}

function releaseFailure(cause: string): RenderError {
  return renderFailure(
    `${cause}. Helm runs again when the chart or its values change, or when you request a sync.`,
  );
}
