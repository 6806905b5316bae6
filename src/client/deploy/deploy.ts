// The client side of `skein up`: deploys a manifest to the cluster.

import { setTimeout as sleep } from "node:timers/promises";
import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { RouteResponse, ServiceView } from "../../api/contract/index.ts";
import { hasReason } from "../../api/contract/problem.ts";
import { backoffMs } from "../../lib/async.ts";
import {
  awaitedJobsOf,
  isJobMode,
  type Manifest,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { checkExternalVolumes } from "./check-external-volumes.ts";
import { checkWriters } from "./check-writers.ts";
import { findOrphans } from "./orphans.ts";
import { type PrepareOptions, prepareDeploy } from "./prepare.ts";
import { CommitLookup } from "./project-commit.ts";
import type { StagedServices } from "./secrets/stage-secrets.ts";

const migrationBackoff = { initialMs: 250, maxMs: 3_000 };

export type DeployOptions = PrepareOptions & {
  /** False: without a quorum the deploy fails instead of being queued. */
  readonly queue?: boolean | undefined;
  /** Names of services that get new containers even if they are unchanged. */
  readonly recreate?: readonly string[] | undefined;
  /** Removes the services of the namespace that the manifest does not define. */
  readonly removeOrphans?: boolean | undefined;
  /** Called with the services before they are submitted. If it rejects, no service changes. */
  readonly checkServices?: (services: readonly ServiceSpec[]) => Promise<void>;
  /** Called before orphans are removed. If it rejects, no service changes. */
  readonly confirmRemoval?: (orphans: readonly ServiceView[]) => Promise<void>;
};

type DeployResult = {
  readonly applied: RouteResponse<"applyServices">;
  readonly removed: readonly { readonly namespace: string; readonly name: string }[];
  /** It has replaced the secret of a certificate or backup, which changes no service. */
  readonly replacesSecrets: boolean;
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
  using commitLookup = isDryRun ? undefined : new CommitLookup(context, files);
  const { values, takeover } = await prepareDeploy(context, manifest, options);
  const { services } = values;
  let stored: StagedServices = { services };
  await checkWriters(context, services, options);
  await checkExternalVolumes(context, services);
  await options.checkServices?.(services);
  const preparedAtMs = context.now();
  const deployed = removeOrphans
    ? await client.call("listServices", { query: { namespace }, signal })
    : [];
  const restart = selectRestarts(context, services, options.recreate ?? []);
  const orphans = removeOrphans ? findOrphans(deployed, files) : [];
  if (orphans.length > 0 && !isDryRun) await options.confirmRemoval?.(orphans);
  const removed = orphans.map(({ name }) => ({ namespace, name }));
  const submit = (dryRun: boolean, commit?: string) =>
    client.call("applyServices", {
      query: { queue: queue ? "true" : "false", commit, rerun: "finished" },
      body: {
        ...(dryRun ? { services } : stored),
        dryRun,
        pull,
        remove: orNothing(removed),
        restart: orNothing(restart),
      },
      signal,
    });
  const retry = createMigrationRetry(context);
  const preview = () => retry(() => submit(true));
  const commit = await commitLookup?.read(
    async () =>
      removed.length > 0 || (await preview()).changes.some(({ action }) => action !== "none"),
  );
  const apply = () => (isDryRun ? submit(true) : retry(() => submit(false, commit)));
  // Nothing is stored, stopped or adopted for services that the cluster would reject.
  if (takeover || (values.hasChanges && !isDryRun)) await preview();
  stored = await values.store();
  const applied = await (takeover ? takeover(apply) : apply());
  const verb = isDryRun ? "would remove" : "removing";
  for (const { name } of removed) note(`${verb} ${namespace}/${name}, which is not in the file\n`);
  return { applied, removed, replacesSecrets: stored.secrets !== undefined, preparedAtMs };
}

/** Returns a function that repeats a request for as long as it would stop a running migration. */
function createMigrationRetry({ note, signal }: DeployContext) {
  let retries = 0;
  return async <Result>(request: () => Promise<Result>): Promise<Result> => {
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (!hasReason(error, "migration_running")) throw error;
        if (retries === 0) note(describeMigrationWait(error.details?.service));
      }
      await sleep(backoffMs(retries, migrationBackoff), undefined, { signal });
      retries += 1;
    }
  };
}

function describeMigrationWait(key = "SERVICE"): string {
  return `waiting for the migration ${key} to end, because this deploy would stop it. To cancel the migration: skein rm ${key}\n`;
}

function orNothing<Item>(items: Item[]): Item[] | undefined {
  return items.length > 0 ? items : undefined;
}

/** The named services that get new containers. Of the jobs, only migrations run again. */
function selectRestarts(
  { note }: DeployContext,
  services: readonly ServiceSpec[],
  names: readonly string[],
) {
  const restarts: { readonly namespace: string; readonly name: string }[] = [];
  const awaited = new Set(services.flatMap(awaitedJobsOf));
  for (const { namespace, name, mode, hook, schedule } of services) {
    if (!names.includes(name)) continue;
    if (!isJobMode(mode) || hook !== undefined) restarts.push({ namespace, name });
    else if (schedule === undefined && !awaited.has(name))
      note(
        `notice: ${name} is a job, and runs again only if it has changed. To run it: skein job run ${namespace}/${name}\n`,
      );
  }
  return restarts;
}
