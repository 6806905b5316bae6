import { DeployError } from "../../../../api/client/deploy-context.ts";
import type { KubernetesDeps } from "../../../../features/kubernetes/io/deps.ts";
import { type Abortable, CodedError, codeOf, messageOf } from "../../../../lib/index.ts";
import { formatSourceAuthor } from "../../../../model/state/authority.ts";
import { findSourceGrant } from "../../../../model/state/automation/source-grant.ts";
import {
  composeKind,
  maxSourceResources,
} from "../../../../model/state/automation/source-inventory.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { type ClientDeps, createLocalClient } from "../../../local-client/io/local-client.ts";
import { RenderError } from "../../render/rendered.ts";
import { SyncProgress } from "../sync-progress.ts";
import type { ApplyRequest, SyncRequest, SyncResult } from "../sync-request.ts";
import { pruneServices, syncServices } from "../sync-services.ts";

export type SyncDeps = ClientDeps &
  Pick<KubernetesDeps, keyof KubernetesDeps & keyof NodeContext> & {
    readonly forKubernetes: Omit<KubernetesDeps, keyof NodeContext>;
  };

/**
 * Applies what has changed since the inventory, and prunes what is gone. It does not wait for
 * rollouts. After a failure, repeat it with the inventory that it saved last.
 * The API quotes what it refuses, so errors and warnings are redacted.
 */
export async function syncCommit(
  deps: SyncDeps,
  request: SyncRequest,
  options: Abortable,
): Promise<SyncResult> {
  const { redact, warnings } = request.rendered;
  const result = await syncFormat(deps, request, options).catch(async (error: unknown) => {
    if (error instanceof RenderError) throw error;
    throw new CodedError(
      codeOf(error) ?? "failed",
      (await redact(messageOf(error))) + explainGrant(deps, request, error),
      { reason: error instanceof CodedError ? error.reason : undefined },
    );
  });
  return {
    ...result,
    warnings: [...(await Promise.all(result.warnings.map(redact))), ...warnings],
  };
}

async function syncFormat(
  deps: SyncDeps,
  request: SyncRequest,
  options: Abortable,
): Promise<SyncResult> {
  const { rendered } = request;
  if (rendered.format !== "chart")
    return await applyCommit(deps, { ...request, rendered }, options);
  const { syncRelease } = await import("../../releases/io/sync-release.ts");
  return await syncRelease({
    request,
    chart: rendered,
    kubernetes: { ...deps, ...deps.forKubernetes },
    caller: createCaller(deps, request, options),
    applyObjects: (objects) => applyCommit(deps, objects, options),
  });
}

function createCaller(
  { state }: SyncDeps,
  { source, rendered }: SyncRequest,
  { signal }: Abortable,
) {
  const author = formatSourceAuthor({ ...source, commit: rendered.commit });
  return { author, grant: findSourceGrant(state.get(), source.name), signal };
}

async function applyCommit(
  deps: SyncDeps,
  request: ApplyRequest,
  { signal }: Abortable,
): Promise<SyncResult> {
  const { rendered, isDryRun } = request;
  const isCompose = rendered.format === "compose";
  const { length } = isCompose ? rendered.services : rendered.objects;
  if (length > maxSourceResources)
    throw new DeployError(
      "usage",
      `This commit has ${length} services or objects, and the limit is ${maxSourceResources}. Split it into several sources.`,
    );
  const caller = createCaller(deps, request, { signal });
  const progress = new SyncProgress(deps, request, { signal });
  const client = createLocalClient(deps, caller);
  const sync = { progress, client, caller, namespace: request.namespace, isDryRun, signal };
  if (isCompose) await syncServices(sync, rendered);
  if (!isCompose || progress.listPrunable().some(({ kind }) => kind !== composeKind)) {
    const { syncObjects } = await import("./sync-objects.ts");
    const kubernetes = { ...deps, ...deps.forKubernetes };
    await syncObjects({ ...sync, kubernetes }, isCompose ? undefined : rendered);
  }
  await pruneServices(sync);
  return progress.result;
}

/** The API words its refusals for tokens, and a source cannot take another one. */
function explainGrant(
  { state }: SyncDeps,
  { source: { name } }: SyncRequest,
  error: unknown,
): string {
  const { namespaces } = findSourceGrant(state.get(), name);
  if (codeOf(error) !== "forbidden" || namespaces === undefined) return "";
  return `\nThis source has the rights of a deploy token for ${namespaces.join(", ")}. If it needs those of an admin: skein source set ${name} --allow-cluster`;
}
