// Implements `skein up`, which deploys a Compose project.

import type { ServiceView } from "../../../api/contract/index.ts";
import { isKubernetesManifest } from "../../../compose/load/file-kinds.ts";
import { type DeployOptions, deploy } from "../../../features/services/io/deploy/deploy.ts";
import { formatCause } from "../../../features/services/io/rollout/rollout-failures.ts";
import { codeOf } from "../../../lib/index.ts";
import type { Manifest, ServiceSpec } from "../../../model/spec/index.ts";
import { describeAddresses, formatPortWarnings } from "../../output/format-addresses.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { announceDeployTarget } from "../../project/deploy-target.ts";
import { expandDirectories } from "../../project/kubernetes-files.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { warnOfOrphans } from "../../project/orphan-warning.ts";
import { withRenameHint } from "../../project/rename-hint.ts";
import { selectServices, withDependencies } from "../../project/select-services.ts";
import { warnOfSharedFolders } from "../../project/shared-folders.ts";
import { awaitCertificates } from "../../rollout/await-certificates.ts";
import { followRollout } from "../../rollout/follow.ts";
import { noteHaltedUpdates } from "../../rollout/halted-updates.ts";
import { printWarnings } from "../../rollout/print-warnings.ts";
import { warnOfStorage } from "../../rollout/storage-warnings.ts";
import { warnOfUnreachableNodes } from "../../rollout/unreachable-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { confirmDestructive, describeAffectedService } from "../../session/confirm-destructive.ts";
import type { Session } from "../../session/session.ts";
import { withWaitTimeout } from "../../session/wait-timeout.ts";
import type { QueueFlags } from "../cluster/queue.ts";
import { parseScaleArgument } from "./lifecycle.ts";

type UpOptions = ManifestFlags &
  Pick<DeployOptions, "onConflict" | "registryAuth" | "removeOrphans" | "build" | "pull"> &
  Pick<DeployOptions, "takeOver" | "shareStorage" | "inPlace" | "sync"> &
  YesFlag &
  QueueFlags & {
    readonly detach?: boolean;
    readonly wait?: boolean;
    /** In milliseconds. */
    readonly waitTimeout?: number;
    readonly deps?: boolean;
    readonly scale?: readonly string[];
    readonly forceRecreate?: boolean;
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
  const manifest = applyScaleFlags(readManifest(session, options, files), options.scale ?? []);
  const { namespace } = manifest;
  const named = selectServices(manifest, names);
  const chosen = options.deps === false ? named : withDependencies(manifest, named);
  const { needsConfirmation, otherFolder, remember } = await announceDeployTarget(
    session,
    files,
    manifest,
  );
  if (needsConfirmation && !options.dryRun)
    await confirm(session, { yes: options.yes, question: "Deploy anyway?" });
  const { submitted, applied, removed, preparedAtMs } = await deploy(session, manifest, {
    isDryRun: options.dryRun ?? false,
    onConflict: options.onConflict,
    registryAuth: options.registryAuth,
    files,
    build: options.build,
    pull: options.pull,
    only: names.length === 0 ? undefined : chosen,
    queue: options.queue,
    recreate: options.forceRecreate ? named.map(({ name }) => name) : [],
    removeOrphans: options.removeOrphans,
    takeOver: options.takeOver,
    shareStorage: options.shareStorage,
    inPlace: options.inPlace,
    sync: options.sync,
    confirmStop: async (preview, areAllReplaced) => {
      // A routine --yes must not stop the containers of another project.
      if (options.yes) return areAllReplaced;
      if (session.ask === undefined) return false;
      await confirm(session, { preview, question: "Stop them and take over their data?" });
      return true;
    },
    confirmRemoval: (orphans) =>
      confirmDestructive(session, options, "removes", () => orphans.map(describeAffectedService)),
  }).catch(async (error: unknown) => {
    throw await withRenameHint(session, error, { namespace, files });
  });
  if (!options.dryRun) {
    await warnOfUnreachableNodes(session, removed);
    remember();
  }
  const isJson = session.output === "json";
  if (!isJson) session.print(describeChanges(applied, options.dryRun ?? false));
  if (!options.removeOrphans) warnOfOrphans(session, files, applied.others, otherFolder);
  for (const notice of applied.protection ?? []) session.note(`notice: ${notice}\n`);
  for (const notice of applied.notices) session.note(`warning: ${notice}\n`);
  await warnOfSharedFolders(session, files, submitted);
  if (options.dryRun || (options.detach && !options.wait)) {
    if (isJson) session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
    await noteHaltedUpdates(session, applied.changes);
    if (options.dryRun) return;
    await warnOfBlockedPorts(session, namespace, chosen);
    await warnOfMissingDiscovery(session, namespace);
    if (!isJson && applied.changes.some(({ action }) => action !== "none"))
      session.note(
        `accepted, but may not be running yet. To wait for it: skein rollout status -n ${namespace}\n`,
      );
    return;
  }
  const running = await withWaitTimeout(session, options.waitTimeout ?? 0, (limited) =>
    followRollout(limited, new Set(chosen.map(({ name }) => name)), {
      namespace,
      isUpdate: true,
      changes: applied.changes,
    }),
  ).catch(async (error: unknown) => {
    // Missing service discovery may be the cause.
    if (["failed", "timed_out"].includes(codeOf(error) ?? ""))
      await warnOfMissingDiscovery(session, namespace);
    throw error;
  });
  const services = await awaitCertificates(session, running);
  const status = await session.client.call("status", { signal: session.signal });
  if (isJson) session.print(`${JSON.stringify({ ...applied, services }, undefined, 2)}\n`);
  else session.print(describeAddresses(services, status));
  // The tasks are running, so these are only warnings.
  for (const warning of formatPortWarnings(services, status)) session.note(`warning: ${warning}\n`);
  await warnOfBlockedPorts(session, namespace, chosen);
  const since = new Date(preparedAtMs);
  for (const { node, service, message } of await findFailedStarts(session, services, since)) {
    session.note(
      `warning: ${node} could not start ${service}, which runs on other nodes: ${message}\nSee: skein events ${service}\n`,
    );
  }
  await warnOfStorage(session, { namespace }, applied.notices);
  await warnOfMissingDiscovery(session, namespace);
}

async function warnOfBlockedPorts(
  session: Session,
  namespace: string,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const hasPorts = ({ ports, ingress, template }: ServiceSpec) =>
    ports.length + ingress.length + template.hostPorts.length > 0;
  if (!specs.some(hasPorts)) return;
  const { client, signal } = session;
  const warnings = client.call("blockedPorts", { params: { namespace }, signal });
  await printWarnings(session, `the firewalls for the ports of ${namespace}`, warnings);
}

async function warnOfMissingDiscovery(session: Session, namespace: string): Promise<void> {
  const { client, signal } = session;
  const warnings = client.call("nameless", { params: { namespace }, signal });
  await printWarnings(session, `service discovery for ${namespace}`, warnings);
}

/** Overrides the manifest's replica counts with `--scale web=3`. */
function applyScaleFlags(manifest: Manifest, pairs: readonly string[]): Manifest {
  const scaled = new Map<ServiceSpec, ServiceSpec>();
  for (const { name, replicas } of pairs.map(parseScaleArgument)) {
    for (const spec of selectServices(manifest, [name])) {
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

/** A node that could not start a service, with the error of its last attempt. */
type FailedStart = {
  readonly node: string;
  readonly service: string;
  readonly message: string;
};

/**
 * Finds nodes that failed to start these services and run none of their tasks. Other nodes took
 * over, so a full disk or a missing driver would otherwise go unnoticed.
 */
async function findFailedStarts(
  { client, signal }: Session,
  services: readonly ServiceView[],
  since: Date,
): Promise<readonly FailedStart[]> {
  const failed = new Map<string, FailedStart>();
  for (const { namespace, name: service } of services) {
    const filter = { type: "Warning", reason: "StartFailed" } as const;
    const query = { namespace, object: service, ...filter, since: since.toISOString(), limit: 100 };
    const { events } = await client.call("listEvents", { query, signal });
    if (events.length === 0) continue;
    const tasks = await client.call("listTasks", { query: { namespace, service }, signal });
    const running = new Set(
      tasks.flatMap(({ status, node }) => (status === "running" && node !== null ? [node] : [])),
    );
    for (const event of events) {
      const { node } = event;
      if (node === null || running.has(node)) continue;
      failed.set(`${service} ${node}`, { node, service, message: formatCause(event) });
    }
  }
  return [...failed.values()];
}
