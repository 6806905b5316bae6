// Implements `skein down`, which removes a project's services and optionally their volumes.

import type { RemovalResult, ServiceView, VolumeView } from "../../../api/contract/index.ts";
import { isOfAFile, orphansAmong } from "../../../features/services/io/deploy/orphans.ts";
import { originOf, type ServiceSpec } from "../../../model/spec/index.ts";
import { namedServices } from "../../project/chosen-services.ts";
import { noteLeftOver } from "../../project/left-over.ts";
import { type ManifestFlags, manifestOptions, readManifest } from "../../project/manifest-files.ts";
import { otherNameText } from "../../project/other-name.ts";
import { checkClusterOfProject } from "../../project/project.ts";
import { tellWhereabouts } from "../../project/whereabouts.ts";
import { type Stopped, warnOfSilentNodes } from "../../rollout/silent-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmHarm, serviceLoss } from "../../session/harm.ts";
import type { Session } from "../../session/session.ts";
import { emptyNamespace, removeNamespace, showRemoved } from "../cluster/namespace.ts";
import { type QueueFlags, queueQuery } from "../cluster/queue.ts";
import { waitUntilGone } from "./wait-until-gone.ts";

type DownOptions = QueueFlags &
  ManifestFlags &
  YesFlag & {
    readonly namespace?: string;
    readonly volumes?: boolean;
    readonly removeOrphans?: boolean;
    readonly ifDeployed?: boolean;
  };

type Going = {
  /** Includes services that are already removed, if known, since their volumes may remain. */
  readonly specs: readonly ServiceSpec[];
  readonly present: readonly ServiceView[];
  /** Also removed, but the file does not describe their volumes. */
  readonly orphans?: readonly ServiceView[];
};

/**
 * Removes the services of the file, in all profiles. With `-n` and no file or names, removes the
 * whole namespace.
 */
export async function down(
  session: Session,
  options: DownOptions,
  names: readonly string[] = [],
): Promise<void> {
  // Only an explicit -n counts: SKEIN_NAMESPACE is not visible on the command line.
  const whole = options.file === undefined && names.length === 0 ? options.namespace : undefined;
  if (whole !== undefined) await checkClusterOfProject(session, options);
  if (whole !== undefined && options.ifDeployed && (await isEmpty(session, whole)))
    return await showNothing(session, [{ namespace: whole }]);
  if (whole !== undefined && !options.volumes)
    return await removeNamespace(session, whole, options);
  const {
    specs,
    present,
    orphans = [],
  } = whole === undefined
    ? await ofFile(session, options, names)
    : await ofNamespace(session, whole);
  const volumes = options.volumes
    ? await (await import("../../project/project-volumes.ts")).volumesGoingWith(
        session,
        specs,
        orphans,
      )
    : [];
  if (present.length === 0 && volumes.length === 0) {
    if (options.ifDeployed) return await showNothing(session, specs);
    const sought = specs.map(({ namespace, name }) => `${namespace}/${name}`).join(", ");
    throw new CliError("not_found", `None of these services is deployed: ${sought}. See: skein ls`);
  }
  await confirmHarm(session, options, "removes", () => [
    ...present.map(serviceLoss),
    ...volumes.map(({ name, node }) => `the data of volume ${name} on ${node}, permanently`),
  ]);
  // If the change were queued, nothing would delete the volumes once the quorum returns.
  const flags = options.volumes ? { queue: false } : options;
  const there = [...specs, ...orphans.map(({ spec }) => spec)].filter(({ name }) =>
    present.some((each) => each.name === name),
  );
  const answers =
    whole === undefined
      ? await removeInOrder(session, there, flags)
      : [await emptyNamespace(session, whole, flags)];
  await deleteVolumes(session, volumes);
  const left = answers.map((answer) => without(volumes, answer));
  const kept = await showRemoved(session, left);
  if (options.volumes && kept > 0) {
    session.note(
      "-v keeps external volumes and synced folders, which may have been written to. See: skein volume ls\n",
    );
  }
  await warnOfSilentNodes(session, there);
}

async function isEmpty({ client, signal }: Session, namespace: string): Promise<boolean> {
  return (await client.call("listServices", { query: { namespace }, signal })).length === 0;
}

async function showNothing(session: Session, sought: readonly Stopped[]): Promise<void> {
  const next = (await otherNameText(session).catch(() => undefined)) ?? "For others: skein ls";
  session.note(
    `the project is not deployed in ${sought[0]?.namespace ?? "its namespace"}. ${next}\n`,
  );
  await showRemoved(session, []);
  await warnOfSilentNodes(session, sought);
}

async function ofFile(
  session: Session,
  options: DownOptions,
  names: readonly string[],
): Promise<Going> {
  // A file deployed with --allow-ignored must also be removable.
  const flags = { profile: ["*"], ...options, allowIgnored: true };
  const files = { ...(await manifestOptions(session, flags)), services: names };
  const manifest = readManifest(session, flags, files);
  const specs = namedServices(manifest, names);
  const { otherFolder } = await tellWhereabouts(session, files, manifest);
  const query = { namespace: manifest.namespace };
  const all = await session.client.call("listServices", { query, signal: session.signal });
  const oneOffs = all.filter(({ spec }) => specs.some(({ name }) => name === originOf(spec)));
  const orphans = [...oneOffs, ...(options.removeOrphans ? orphansAmong(all, files) : [])];
  if (names.length === 0 && !options.removeOrphans) {
    const others = all
      .filter(({ spec }) => !spec.isStopped && isOfAFile(spec))
      .map(({ namespace, name }) => `${namespace}/${name}`);
    noteLeftOver(session, files, others, otherFolder);
  }
  const described = all.filter(({ name }) => specs.some((each) => each.name === name));
  return { specs, present: [...described, ...orphans], orphans };
}

async function ofNamespace({ client, signal }: Session, namespace: string): Promise<Going> {
  const present = await client.call("listServices", { query: { namespace }, signal });
  if (present.length > 0) return { specs: present.map(({ spec }) => spec), present };
  throw new CliError(
    "not_found",
    `Namespace "${namespace}" has no services. To delete leftover volumes: skein volume prune -n ${namespace}`,
  );
}

async function removeInOrder(
  session: Session,
  services: readonly ServiceSpec[],
  options: QueueFlags,
): Promise<readonly RemovalResult[]> {
  if (services.length === 0) return [];
  const { quorum } = await session.client.call("status", { signal: session.signal });
  // Without a quorum there is nothing to wait for: queue the whole file as one change.
  const groups = quorum.hasQuorum ? dependentsFirst(services) : [services];
  const answers: RemovalResult[] = [];
  for (const group of groups) {
    const services = group.map(({ namespace, name }) => ({ namespace, name }));
    const done = await session.client.call("removeServices", {
      query: queueQuery(options),
      body: { services },
      signal: session.signal,
    });
    answers.push(done);
    for (const { namespace, name } of services) {
      if (!done.removed.includes(`${namespace}/${name}`)) continue;
      await waitUntilGone(session, { namespace, service: name });
    }
  }
  return answers;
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
function without(deleted: readonly VolumeView[], answer: RemovalResult): RemovalResult {
  const unnamed = deleted.filter(({ labels }) => "skein.service" in labels);
  return {
    ...answer,
    volumes: answer.volumes.filter(({ volume }) => !deleted.some(({ name }) => name === volume)),
    storage: answer.storage?.filter((kept) => !deleted.some(({ name }) => name === kept.name)),
    unnamedVolumesOn: answer.unnamedVolumesOn.filter(
      (on) => !unnamed.some(({ node }) => node === on),
    ),
  };
}

/** Groups services in stop order: dependents before their dependencies. */
function dependentsFirst(services: readonly ServiceSpec[]): readonly (readonly ServiceSpec[])[] {
  const groups: (readonly ServiceSpec[])[] = [];
  let left = services;
  while (left.length > 0) {
    const needed = new Set(left.flatMap(({ dependsOn = [] }) => dependsOn.map((on) => on.service)));
    const outer = left.filter(({ name }) => !needed.has(name));
    // The parser rejects cycles. If there were one, its services would stop together.
    const group = outer.length === 0 ? left : outer;
    groups.push(group);
    left = left.filter((service) => !group.includes(service));
  }
  return groups;
}
