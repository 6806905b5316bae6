// The client side of `skein up`: deploys a manifest to the cluster.

import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { RouteResponse, ServiceView } from "../../api/contract/index.ts";
import { isJobMode, type Manifest, type ServiceSpec } from "../../model/spec/index.ts";
import { checkExternalVolumes } from "./check-external-volumes.ts";
import { checkWriters } from "./check-writers.ts";
import { findFailedServices } from "./failed-services.ts";
import { findOrphans } from "./orphans.ts";
import { type PrepareOptions, prepareDeploy } from "./prepare.ts";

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
  const deployed = removeOrphans
    ? await client.call("listServices", { query: { namespace }, signal })
    : [];
  const restart = selectRestarts(context, services, recreate);
  const orphans = removeOrphans ? findOrphans(deployed, files) : [];
  if (orphans.length > 0 && !isDryRun) await options.confirmRemoval?.(orphans);
  const removed = orphans.map(({ name }) => ({ namespace, name }));
  const apply = (dryRun: boolean) =>
    client.call("applyServices", {
      query: { queue: queue ? "true" : "false" },
      body: { services, dryRun, pull, remove: orNothing(removed), restart: orNothing(restart) },
      signal,
    });
  // Nothing is stopped or adopted for services that the cluster would reject.
  if (takeover) await apply(true);
  const applied = await (takeover ? takeover(() => apply(false)) : apply(isDryRun));
  const verb = isDryRun ? "would remove" : "removed";
  for (const { name } of removed) note(`${verb} ${namespace}/${name}, which is not in the file\n`);
  return { submitted: services, applied, removed, preparedAtMs };
}

function orNothing<Item>(items: Item[]): Item[] | undefined {
  return items.length > 0 ? items : undefined;
}

/** The named services that get new containers. Jobs are not run again, except for hooks. */
function selectRestarts(
  { note }: DeployContext,
  services: readonly ServiceSpec[],
  names: readonly string[],
) {
  const restarts: { readonly namespace: string; readonly name: string }[] = [];
  for (const { namespace, name, mode, hook, schedule } of services) {
    if (!names.includes(name)) continue;
    if (!isJobMode(mode) || hook !== undefined) restarts.push({ namespace, name });
    else if (schedule === undefined)
      note(
        `notice: ${name} is a job, and runs again only if it has changed. To run it: skein job run ${namespace}/${name}\n`,
      );
  }
  return restarts;
}
