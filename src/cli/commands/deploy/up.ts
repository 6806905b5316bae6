// Implements `skein up`, which deploys a Compose project.

import { type DeployOptions, deploy } from "../../../client/deploy/deploy.ts";
import { isKubernetesManifest } from "../../../compose/load/file-kinds.ts";
import { isThisRelease } from "../../../lib/releases.ts";
import { type Manifest, oneOffMode, type ServiceSpec } from "../../../model/spec/index.ts";
import { describeChanges, startsOrChanges } from "../../output/format-changes.ts";
import { withDependencies, withoutUnmetDependencies } from "../../project/dependencies.ts";
import { announceDeployTarget } from "../../project/deploy-target.ts";
import { expandDirectories } from "../../project/kubernetes-files.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { warnOfOrphans } from "../../project/orphan-warning.ts";
import { withRenameHint } from "../../project/rename-hint.ts";
import { assertNotRenamed, rememberDeployment } from "../../project/renamed-project.ts";
import { selectServices } from "../../project/select-services.ts";
import { warnOfSharedFolders } from "../../project/shared-folders.ts";
import { removesOrphans } from "../../project/variables.ts";
import { warnOfNetwork } from "../../rollout/closing-report.ts";
import { fetchRelease, followDeploy } from "../../rollout/follow-deploy.ts";
import { noteHaltedUpdates } from "../../rollout/halted-updates.ts";
import { warnOfUnreachableNodes } from "../../rollout/unreachable-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { confirmDestructive, describeAffectedService } from "../../session/confirm-destructive.ts";
import { type Session, show } from "../../session/session.ts";
import type { QueueFlags } from "../cluster/queue.ts";
import { parseScaleArgument } from "./lifecycle.ts";

type UpOptions = ManifestFlags &
  Pick<DeployOptions, "onConflict" | "registryAuth" | "removeOrphans" | "build" | "pull"> &
  Pick<DeployOptions, "takeOver" | "shareStorage" | "inPlace" | "sync" | "revertSecrets"> &
  YesFlag &
  QueueFlags & {
    /** False: returns when the change is accepted. */
    readonly wait?: boolean;
    /** In milliseconds. */
    readonly waitTimeout?: number;
    readonly deps?: boolean;
    readonly scale?: readonly string[];
    readonly forceRecreate?: boolean;
    readonly upgradePostgres?: string;
    readonly dryRun?: boolean;
  };

/** Reads and submits the manifest, prints the changes and waits for the rollout. */
export async function up(
  session: Session,
  options: UpOptions,
  names: readonly string[] = [],
): Promise<void> {
  const files = {
    ...(await loadManifestFiles(session, expandDirectories(session, options))),
    services: names,
  };
  if (files.files.some(isKubernetesManifest))
    return await (await import("./kubernetes.ts")).upKubernetes(session, options, {
      ...files,
      names,
    });
  const declared = applyScaleFlags(readManifest(session, options, files), options.scale ?? []);
  const { namespace } = declared;
  const named = selectServices(declared, names);
  const skipsDependencies = options.deps === false && names.length > 0;
  const chosen = skipsDependencies ? named : withDependencies(declared.services, named);
  const manifest = skipsDependencies ? await skipDependencies(session, declared, named) : declared;
  const removeOrphans = removesOrphans(options, files.environment);
  const { clusterId, version } = await announceDeployTarget(session, files, manifest);
  // Validating responses takes a quarter of an unchanged deploy, and is for daemons of other
  // releases. JSON output keeps it, because it also removes undocumented fields.
  if (session.output === "table" && isThisRelease(version))
    session = { ...session, client: session.client.withoutValidation() };
  await assertNotRenamed(session, { files, manifest, clusterId });
  const hasBackups = chosen.some(({ volumes = {} }) =>
    Object.values(volumes).some(({ backup }) => backup),
  );
  if (hasBackups && session.ask && !options.yes && !options.dryRun)
    await (await import("../../backup/confirm-shorter-keep.ts")).confirmShorterKeep(
      session,
      namespace,
      chosen,
    );
  const preparation = {
    isDryRun: options.dryRun ?? false,
    onConflict: options.onConflict,
    registryAuth: options.registryAuth,
    files,
    build: options.build,
    pull: options.pull,
    revertSecrets: options.revertSecrets,
    inPlace: options.inPlace,
    sync: options.sync,
  };
  if (options.upgradePostgres !== undefined) {
    const { upgradePostgres } = await import("./upgrade-postgres.ts");
    const { upgradePostgres: name, yes } = options;
    await upgradePostgres(session, manifest, { ...preparation, name, yes });
  }
  const { applied, removed, replacesSecrets, preparedAtMs } = await deploy(session, manifest, {
    ...preparation,
    only: names.length === 0 ? undefined : chosen,
    queue: options.queue,
    recreate: options.forceRecreate ? named.map(({ name }) => name) : [],
    removeOrphans,
    takeOver: options.takeOver,
    shareStorage: options.shareStorage,
    confirmStop: async (preview, areAllReplaced) => {
      // A routine --yes must not stop the containers of another project.
      if (options.yes) return areAllReplaced;
      if (session.ask === undefined) return false;
      await confirm(session, { preview, question: "Stop them and take over their data?" });
      return true;
    },
    checkServices: (services) => warnOfSharedFolders(session, services),
    confirmRemoval: (orphans) =>
      confirmDestructive(session, options, "removes", () => orphans.map(describeAffectedService)),
  }).catch(async (error: unknown) => {
    throw await withRenameHint(session, error, { namespace, files });
  });
  if (!options.dryRun) {
    await warnOfUnreachableNodes(session, removed);
    rememberDeployment(session, { files, manifest, clusterId });
  }
  const isJson = session.output === "json";
  const hasMore = removed.length > 0 || replacesSecrets;
  if (!isJson) session.print(describeChanges(applied, options.dryRun ?? false, { hasMore }));
  if (removed.length > 0 && !options.removeOrphans)
    session.note("notice: orphans are removed because COMPOSE_REMOVE_ORPHANS is true\n");
  if (!removeOrphans) warnOfOrphans(session, files, applied.others);
  if (applied.stopsFirst) session.note(`notice: ${applied.stopsFirst}\n`);
  for (const notice of applied.protection ?? []) session.note(`notice: ${notice}\n`);
  for (const notice of applied.notices) session.note(`warning: ${notice}\n`);
  if (options.dryRun || options.wait === false) {
    if (isJson) {
      const release = await fetchRelease(session, namespace, applied.release);
      show(session, { ...applied, release }, () => "");
    }
    await noteHaltedUpdates(session, applied.changes);
    if (options.dryRun) return;
    await warnOfNetwork(session, [namespace]);
    if (!isJson && applied.changes.some(startsOrChanges))
      session.note(
        `accepted, but may not be running yet. To wait for it: skein rollout status -n ${namespace}\n`,
      );
    return;
  }
  await followDeploy(session, {
    namespace,
    names: new Set(chosen.map(({ name }) => name)),
    applied,
    warnings: applied.notices,
    sinceMs: preparedAtMs,
    waitTimeoutMs: options.waitTimeout,
  });
}

/** Returns a manifest in which the named services start without waiting for any other. */
async function skipDependencies(
  { client, signal, note }: Session,
  manifest: Manifest,
  named: readonly ServiceSpec[],
): Promise<Manifest> {
  const query = { namespace: manifest.namespace };
  const deployed = await client.call("listServices", { query, signal });
  const changed = withoutUnmetDependencies(named, deployed, note);
  const services = manifest.services.map(
    (spec) => changed.find(({ name }) => name === spec.name) ?? spec,
  );
  return { ...manifest, services };
}

/** Overrides the manifest's replica counts with `--scale web=3`. */
function applyScaleFlags(manifest: Manifest, pairs: readonly string[]): Manifest {
  const scaled = new Map<ServiceSpec, ServiceSpec>();
  for (const { name, replicas } of pairs.map(parseScaleArgument)) {
    for (const spec of selectServices(manifest, [name])) {
      // Hooks run once for any number of replicas, and not at all for none.
      if (spec.hook !== undefined && replicas > 0) {
        scaled.set(spec, { ...spec, mode: oneOffMode });
        continue;
      }
      const isJobOff = spec.mode.kind === "replicated-job" && replicas === 0;
      if ((spec.mode.kind !== "replicated" && !isJobOff) || spec.autoscale !== undefined) {
        throw new CliError(
          "usage",
          `"${name}" has no fixed number of replicas: remove its --scale.`,
        );
      }
      const { schedule: _schedule, ...rest } = spec;
      scaled.set(spec, { ...rest, mode: { kind: "replicated", replicas } });
    }
  }
  return { ...manifest, services: manifest.services.map((spec) => scaled.get(spec) ?? spec) };
}
