// Implements `skein down`, which removes a project's services and optionally their volumes.

import type { RemovalResult, ServiceView, VolumeView } from "../../../api/contract/index.ts";
import { findOrphans, isManifestService } from "../../../client/deploy/orphans.ts";
import { waitUntilGone } from "../../../client/rollout/wait-until-gone.ts";
import { isKubernetesManifest } from "../../../compose/load/file-kinds.ts";
import { type ParseManifestOptions, parseManifest } from "../../../compose/parse-manifest.ts";
import { isHookOf, oneOffOrigin, type ServiceSpec } from "../../../model/spec/index.ts";
import { announceDeployTarget } from "../../project/deploy-target.ts";
import { suggestDeployedName } from "../../project/deployed-name-hint.ts";
import { expandDirectories } from "../../project/kubernetes-files.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { warnOfOrphans } from "../../project/orphan-warning.ts";
import { checkProjectCluster, hasProjectFile } from "../../project/project.ts";
import { limitToFile } from "../../project/project-services.ts";
import { selectServices } from "../../project/select-services.ts";
import { removesOrphans } from "../../project/variables.ts";
import { type StoppedScope, warnOfUnreachableNodes } from "../../rollout/unreachable-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive, describeAffectedService } from "../../session/confirm-destructive.ts";
import type { Session } from "../../session/session.ts";
import { showRemoved } from "../cluster/namespace.ts";
import { type QueueFlags, toQueueQuery } from "../cluster/queue.ts";

type DownOptions = QueueFlags &
  ManifestFlags &
  YesFlag & {
    readonly namespace?: string;
    readonly volumes?: boolean;
    readonly removeOrphans?: boolean;
    readonly ifDeployed?: boolean;
  };

type RemovalTargets = {
  /** Includes services that are already removed, if known, since their volumes may remain. */
  readonly specs: readonly ServiceSpec[];
  readonly present: readonly ServiceView[];
  /** Also removed, but the file does not describe their volumes. */
  readonly orphans?: readonly ServiceView[];
};

/**
 * Removes the services of the file, in all profiles. With `-n` and no file, removes all services of
 * the namespace. Its quota and Git sources stay.
 */
export async function down(
  session: Session,
  options: DownOptions,
  names: readonly string[] = [],
): Promise<void> {
  // Only an explicit -n counts: SKEIN_NAMESPACE is not visible on the command line.
  const namespace =
    options.file === undefined && names.length === 0 ? options.namespace : undefined;
  if (namespace !== undefined && !(await hasProjectFile(session, options)))
    return await removeDeployed(session, options, namespace);
  // A file deployed with --allow-ignored must also be removable.
  const flags = { profile: ["*"], ...expandDirectories(session, options), allowIgnored: true };
  const files = { ...(await loadManifestFiles(session, flags)), services: names, isRemoval: true };
  if (files.files.some(isKubernetesManifest))
    return await (await import("./kubernetes.ts")).downKubernetes(session, options, {
      ...files,
      names,
    });
  // The job that removes a preview seldom has the variables that its deploy had.
  if (namespace !== undefined && parseManifest(files).kind === "invalid")
    return await removeDeployed(session, options, namespace);
  await remove(session, options, await findFileTargets(session, flags, files, names));
}

/** Removes services by their deployed specs. If there is a file, it gives only their names. */
async function removeDeployed(
  session: Session,
  options: DownOptions,
  namespace: string,
): Promise<void> {
  const { client, signal } = session;
  await checkProjectCluster(session, options);
  const all = await client.call("listServices", { query: { namespace }, signal });
  const chosen = options.removeOrphans ? all : await limitToFile(session, options, all);
  if (chosen.some(({ spec }) => spec.owner)) {
    throw new CliError(
      "conflict",
      `Namespace ${namespace} has Kubernetes objects. Remove services by name or file, or delete it all: kubectl delete namespace ${namespace}`,
    );
  }
  const isChosen = (name: string | undefined) => chosen.some((each) => each.name === name);
  const present = all.filter(({ name, spec }) => isChosen(name) || isChosen(oneOffOrigin(spec)));
  if (present.length > 0)
    return await remove(session, options, { specs: present.map(({ spec }) => spec), present });
  if (options.ifDeployed) return await showNotDeployed(session, options, [{ namespace }]);
  const next = options.volumes
    ? `To delete leftover volumes: skein volume prune -n ${namespace}`
    : "See: skein ls";
  throw new CliError("not_found", `Namespace "${namespace}" has no services to remove. ${next}`);
}

async function remove(
  session: Session,
  options: DownOptions,
  { specs, present, orphans = [] }: RemovalTargets,
): Promise<void> {
  const volumes = options.volumes
    ? await (await import("../../project/project-volumes.ts")).selectVolumesToDelete(
        session,
        specs,
        orphans,
      )
    : [];
  if (present.length === 0 && volumes.length === 0) {
    if (options.ifDeployed) return await showNotDeployed(session, options, specs);
    const requested = specs.map(({ namespace, name }) => `${namespace}/${name}`).join(", ");
    throw new CliError(
      "not_found",
      `None of these services is deployed: ${requested}. See: skein ls`,
    );
  }
  await confirmDestructive(session, options, "removes", () => [
    ...present.map(describeAffectedService),
    ...volumes.map(({ description }) => `${description}, permanently`),
  ]);
  // If the change were queued, nothing would delete the volumes once the quorum returns.
  const flags = options.volumes ? { queue: false } : options;
  const deployed = [...specs, ...orphans.map(({ spec }) => spec)].filter(({ name }) =>
    present.some((each) => each.name === name),
  );
  const responses = await removeServices(session, deployed, flags);
  await deleteVolumes(session, volumes);
  const left = responses.map((response) => omitDeletedVolumes(volumes, response));
  const kept = await showRemoved(session, left);
  if (options.volumes && kept > 0) {
    session.note(
      "-v keeps external volumes and synced folders, which may have been written to. See: skein volume ls\n",
    );
  }
  await warnOfUnreachableNodes(session, deployed);
  await noteSources(session, deployed);
}

async function noteSources(
  { client, signal, note }: Session,
  removed: readonly ServiceSpec[],
): Promise<void> {
  for (const { name, namespace } of await client.call("listSources", { signal })) {
    if (!removed.some((spec) => spec.namespace === namespace)) continue;
    note(
      `notice: ${namespace} still follows a Git repository, which can deploy services again. To end that: skein source rm ${name}\n`,
    );
  }
}

async function showNotDeployed(
  session: Session,
  { namespace }: DownOptions,
  requested: readonly StoppedScope[],
): Promise<void> {
  // With -n, the folder's other namespace is not what the user wants to remove.
  const suggestion =
    namespace === undefined ? await suggestDeployedName(session).catch(() => undefined) : undefined;
  const next = suggestion ?? "For others: skein ls";
  session.note(
    `the project is not deployed in ${requested[0]?.namespace ?? "its namespace"}. ${next}\n`,
  );
  await showRemoved(session, []);
  await warnOfUnreachableNodes(session, requested);
}

async function findFileTargets(
  session: Session,
  options: DownOptions,
  files: ParseManifestOptions,
  names: readonly string[],
): Promise<RemovalTargets> {
  const manifest = readManifest(session, options, files);
  const specs = selectServices(manifest, names);
  await announceDeployTarget(session, files, manifest);
  const query = { namespace: manifest.namespace };
  const all = await session.client.call("listServices", { query, signal: session.signal });
  const removeOrphans = removesOrphans(options, files.environment);
  const undeclared = removeOrphans ? findOrphans(all, files) : [];
  const isSelected = (name: string | undefined) => specs.some((each) => each.name === name);
  const oneOffs = all.filter(
    ({ name, spec }) => isSelected(oneOffOrigin(spec)) && !isSelected(name),
  );
  const hooks = all.filter((job) => undeclared.some(({ spec }) => isHookOf(job.spec, spec)));
  const orphans = [...oneOffs, ...undeclared, ...hooks];
  if (names.length === 0 && !removeOrphans) {
    const others = all
      .filter(({ spec }) => !spec.isStopped && isManifestService(spec))
      .map(({ namespace, name }) => `${namespace}/${name}`);
    warnOfOrphans(session, files, others);
  }
  const described = all.filter(
    ({ name, spec }) => !spec.owner && specs.some((each) => each.name === name),
  );
  return { specs, present: [...described, ...orphans], orphans };
}

async function removeServices(
  session: Session,
  services: readonly ServiceSpec[],
  options: QueueFlags,
): Promise<readonly RemovalResult[]> {
  if (services.length === 0) return [];
  const done = await session.client.call("removeServices", {
    query: toQueueQuery(options),
    body: { services: services.map(({ namespace, name }) => ({ namespace, name })) },
    signal: session.signal,
  });
  for (const { namespace, name } of services)
    await waitUntilGone(session, { namespace, service: name });
  return [done];
}

async function deleteVolumes(
  { client, signal, note }: Session,
  volumes: readonly VolumeView[],
): Promise<void> {
  for (const { name, node } of volumes) {
    await client.call("removeVolume", { params: { volume: name }, query: { node }, signal });
    note(`deleted volume ${name} on ${node}\n`);
  }
}

/** Drops the deleted volumes from those that the daemon reported as kept. */
function omitDeletedVolumes(
  deleted: readonly VolumeView[],
  response: RemovalResult,
): RemovalResult {
  const unnamed = deleted.filter(({ labels }) => "skein.service" in labels);
  return {
    ...response,
    volumes: response.volumes.filter(({ volume }) => !deleted.some(({ name }) => name === volume)),
    storage: response.storage?.filter((kept) => !deleted.some(({ name }) => name === kept.name)),
    unnamedVolumesOn: response.unnamedVolumesOn.filter(
      (on) => !unnamed.some(({ node }) => node === on),
    ),
  };
}
