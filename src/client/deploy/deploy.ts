// The client side of `skein up`: deploys a manifest to the cluster.

import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { AppliedChanges, RouteResponse, ServiceView } from "../../api/contract/index.ts";
import {
  awaitedJobsOf,
  isJobMode,
  type Manifest,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { checkExternalVolumes } from "./check-external-volumes.ts";
import { checkWriters } from "./check-writers.ts";
import { findFailedServices } from "./failed-services.ts";
import { findOrphans } from "./orphans.ts";
import { type PrepareOptions, prepareDeploy } from "./prepare.ts";
import { findFailedJobs, rerunFailedJobs } from "./rerun-failed-jobs.ts";

type Changes = AppliedChanges["changes"];

export type DeployOptions = PrepareOptions & {
  /** False: without a quorum the deploy fails instead of being queued. */
  readonly queue?: boolean | undefined;
  /** Names of services that get new containers even if they are unchanged. */
  readonly recreate?: readonly string[] | undefined;
  /** Removes the services of the namespace that the manifest does not define. */
  readonly removeOrphans?: boolean | undefined;
  /** Called before orphans are removed. If it rejects, no service changes. */
  readonly confirmRemoval?: (orphans: readonly ServiceView[]) => Promise<void>;
};

type DeployResult = {
  readonly submitted: readonly ServiceSpec[];
  readonly applied: RouteResponse<"applyServices">;
  readonly removed: readonly { readonly namespace: string; readonly name: string }[];
  /** When builds and uploads were done. Earlier events do not belong to this rollout. */
  readonly preparedAtMs: number;
};

/**
 * Deploys a manifest: uploads what it references, then applies its services in one change.
 * Resolves when the cluster has accepted the change, without waiting for the rollout.
 * @throws DeployError, ApiError
 */
export async function deploy(
  context: DeployContext,
  manifest: Manifest,
  options: DeployOptions,
): Promise<DeployResult> {
  const { client, signal, note } = context;
  const { namespace } = manifest;
  const { isDryRun, files, pull, removeOrphans, queue = true } = options;
  const { services, takeover } = await prepareDeploy(context, manifest, options);
  await checkWriters(context, services, options);
  await checkExternalVolumes(context, services);
  const recreate = [...(options.recreate ?? []), ...(await findFailedServices(context, services))];
  const preparedAtMs = context.now();
  const hasMigrations = services.some((spec) => awaitedJobsOf(spec).length > 0);
  const deployed =
    removeOrphans || recreate.length > 0 || hasMigrations
      ? await client.call("listServices", { query: { namespace }, signal })
      : [];
  const orphans = removeOrphans ? findOrphans(deployed, files) : [];
  if (orphans.length > 0 && !isDryRun) await options.confirmRemoval?.(orphans);
  const removed = orphans.map(({ name }) => ({ namespace, name }));
  const apply = (dryRun: boolean) =>
    client.call("applyServices", {
      // A queued change is applied later, when this client is no longer there to restart services.
      query: { queue: queue && recreate.length === 0 ? "true" : "false" },
      body: { services, dryRun, pull, ...(removed.length > 0 && { remove: removed }) },
      signal,
    });
  // Nothing is stopped or adopted for services that the cluster would reject.
  if (takeover) await apply(true);
  const applied = await (takeover ? takeover(() => apply(false)) : apply(isDryRun));
  const verb = isDryRun ? "would remove" : "removed";
  for (const { name } of removed) note(`${verb} ${namespace}/${name}, which is not in the file\n`);
  const before = deployed.filter(({ name }) => recreate.includes(name));
  const changes = await restartUnchanged(context, applied.changes, { before, isDryRun });
  await rerunFailedJobs(context, findFailedJobs(deployed, services), { changes, isDryRun });
  return { submitted: services, applied: { ...applied, changes }, removed, preparedAtMs };
}

/**
 * Restarts the services in `before`, unless their changes already replace their containers. Jobs
 * are not run again, except for hooks.
 */
export async function restartUnchanged(
  { client, signal, note }: DeployContext,
  changes: Changes,
  { before, isDryRun }: { readonly before: readonly ServiceView[]; readonly isDryRun: boolean },
): Promise<Changes> {
  const restarted = new Map<Changes[number], Changes[number]>();
  const findOld = ({ name }: Changes[number]) => before.find((each) => each.name === name);
  // Each hook depends on those before it, and a service on all of them, so this is their start order.
  const countDependencies = (change: Changes[number]) =>
    findOld(change)?.spec.dependsOn?.length ?? 0;
  for (const change of changes.toSorted((a, b) => countDependencies(a) - countDependencies(b))) {
    const { namespace, name } = change;
    const old = findOld(change);
    const isPlainJob = old !== undefined && isJobMode(old.spec.mode) && old.spec.hook === undefined;
    if (isPlainJob && old.job?.schedule === null && change.action === "none")
      note(
        `notice: ${name} is a job and is not run again. To run it: skein job run ${namespace}/${name}\n`,
      );
    if (
      old === undefined ||
      old.spec.isStopped ||
      isPlainJob ||
      (change.revision ?? 0) > old.revision
    )
      continue;
    const request = {
      params: { namespace, name },
      query: { queue: "false" },
      body: { action: "restart" },
      signal,
    } as const;
    const restart = isDryRun ? undefined : await client.call("steerService", request);
    restarted.set(change, {
      ...change,
      ...restart?.changes[0],
      action: "update",
      details: [...change.details, "new containers"],
    });
  }
  return changes.map((change) => restarted.get(change) ?? change);
}
