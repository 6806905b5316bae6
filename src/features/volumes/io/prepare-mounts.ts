import type { RuntimeErrorCode } from "../../../agent/runtime/index.ts";
import { containerLabels } from "../../../agent/runtime/index.ts";
import { type Abortable, CodedError, messageOf } from "../../../lib/index.ts";
import type { FailureDetails } from "../../../model/reasons/schemas.ts";
import {
  dataPaths,
  driverText,
  hostPathOf,
  type MountSpec,
  runsPerNode,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import {
  isExternalVolume,
  mayName,
  namesRules,
  rulesOf,
  sameValue,
  unmetConstraint,
} from "../../../model/state/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { imageVolumesOf, recordedContainer, type StorageGuard } from "../storage-guard.ts";
import type { VolumeDesk } from "./find-volumes.ts";
import type { OwnVolumes } from "./own-volumes.ts";

type Use = { readonly source: string; readonly mount: MountSpec; readonly spec: ServiceSpec };

/**
 * A prestart hook that checks all mounts of a container, and only then creates missing volumes and
 * directories.
 */
export function prepareMounts(
  desk: VolumeDesk,
  own: OwnVolumes,
  guard: StorageGuard,
): PrestartHook {
  return async (request, wanted) => {
    const state = desk.state.get();
    const task = state.tasks.get(request.taskId);
    const spec = task && state.services.get(task.service)?.spec;
    if (desk.runtime.volumes === undefined || !task || !spec) return request;
    const { mounts } = request.template;
    const volumes = mounts.flatMap((mount) =>
      mount.kind === "volume" && mount.source !== undefined
        ? [{ source: mount.source, mount, spec }]
        : [],
    );
    for (const { source } of volumes) refuseIncomplete(own, source);
    const cause = await guard.check(task, wanted);
    if (cause !== undefined) throw storageRefusal(cause);
    const missing: string[] = [];
    for (const mount of mounts) {
      const source = hostPathOf(mount);
      if (source && (await mustCreatePath(desk, own, { source, mount, spec }, wanted)))
        missing.push(source);
    }
    for (const use of volumes) {
      if (use.mount.delivery === undefined) await prepareVolume(desk, own, use, wanted);
    }
    for (const path of new Set(missing)) {
      await own.store.makePath(path, wanted);
      desk.tell(
        "DirectoryMade",
        path,
        `Created the empty directory ${path} on ${own.node} for ${spec.name}.`,
      );
    }
    const name = recordedContainer(state, task, request.labels[containerLabels.container]);
    // The revisions of a blue-green update run side by side, and cannot share them.
    const recorded = (
      spec.update.strategy?.kind === "blue-green" ? [] : imageVolumesOf(state, task)
    )
      .filter(({ container }) => container === name)
      .map((volume) => [volume.target, volume.name]);
    // The runtime derives volume names from the owner, and must not find volumes that were reset.
    const generation = state.storage?.get(task.service)?.generation;
    const { volumeOwner } = request;
    return {
      ...request,
      ...(volumeOwner && generation && { volumeOwner: `${volumeOwner}@${generation}` }),
      ...(recorded.length > 0 && { recordedVolumes: Object.fromEntries(recorded) }),
    };
  };
}

/** Records the location of new storage before its first writer starts. */
export function claimStorage({ state }: VolumeDesk, guard: StorageGuard): PrestartHook {
  return async (request, wanted) => {
    const task = state.get().tasks.get(request.taskId);
    const cause = task && (await guard.claim(task, wanted));
    if (cause !== undefined) throw storageRefusal(cause);
    return request;
  };
}

function storageRefusal(cause: string): Error {
  const summary = `The task was not started: ${cause}`;
  return refusal(`${summary}.`, { summary });
}

function refuseIncomplete(own: OwnVolumes, name: string): void {
  if (!own.isIncomplete(name)) return;
  const summary = `The volume ${name} on ${own.node} is incomplete: a copy or import did not finish`;
  const remedy = `Repeat it, or start empty after: skein volume rm ${name} --node ${own.node}`;
  throw refusal(`${summary}. ${remedy}`, { summary, remedy });
}

/**
 * Compares the options here, because an engine mounts any volume of that name and silently ignores
 * them.
 */
async function prepareVolume(
  { tell }: VolumeDesk,
  own: OwnVolumes,
  { source: name, mount, spec }: Use,
  wanted: Abortable,
): Promise<void> {
  const { driver = { name: "local", options: {} }, volumeLabels } = mount;
  const labels = { ...volumeLabels, "skein.namespace": spec.namespace };
  const isExternal = isExternalVolume(spec, name);
  const found = await own.store.find(name, wanted);
  const definition = {
    name,
    driver: driver.name,
    options: driver.options,
    labels,
    isForeign: isExternal,
  };
  const volume = found ?? (await own.store.create(definition, wanted));
  if (isExternal && found === undefined) {
    tell(
      "VolumeUnexpected",
      name,
      `The external volume ${name} did not exist on ${own.node}: ${spec.name} starts with a new one.`,
    );
  }
  const isSameDriver = [driver.name, `${driver.name}:latest`].includes(volume.driver);
  // The options of a plugin's volume are known only to the engine that created it.
  const isUntold = driver.name !== "local" && (isExternal || sameValue(volume.options, {}));
  if (isSameDriver && (isUntold || sameValue(volume.options, driver.options))) return;
  const is = driverText({ name: volume.driver, options: volume.options });
  const asked = driverText(driver) === is ? "another password" : driverText(driver);
  const difference = `It is ${is}, but ${spec.name} requires ${asked}.`;
  if (mount.driver !== undefined || (own.isOwn(volume) && !isExternal)) {
    const summary = `The volume ${name} on ${own.node} was created with other options, which cannot be changed`;
    const remedy = "give the volume another `name`, or remove the old one";
    throw refusal(`${summary}: ${remedy}. ${difference}`, { summary, remedy });
  }
  // Created manually for this service, as was necessary before manifests supported volume options.
  if (!isExternal) {
    tell(
      "VolumeUnexpected",
      name,
      `The volume ${name} on ${own.node} was created outside Skein and is used as it is; set \`external: true\` if that is intended. ${difference}`,
    );
  }
}

/**
 * Compose creates a missing directory, but here an empty one must not replace another node's data.
 */
async function mustCreatePath(
  desk: VolumeDesk,
  own: OwnVolumes,
  { source: path, mount, spec }: Use,
  wanted: Abortable,
): Promise<boolean> {
  // Older cluster versions do not store `requiredPaths`.
  if (rulesOf(desk.state.get()) < namesRules) return false;
  if ((await own.store.probe(path, wanted)) !== undefined) return false;
  const { storage } = desk.state.get();
  // There is nothing to wait for if it holds no data, or if the operator has reset it.
  const isExpendable =
    storage !== undefined &&
    (dataPaths([mount]).length === 0 || storage.get(path)?.hasOutdatedCopies);
  if (!mount.createsSource && !runsPerNode(spec.mode) && !isExpendable) {
    const doubt = await whereElse(desk, { path, spec }, wanted);
    if (doubt !== undefined) {
      const summary = `The path ${path} does not exist on ${own.node}, and ${doubt}`;
      const remedy = "To start empty here, create it.";
      throw refusal(`${summary} ${remedy}`, { summary, remedy });
    }
  }
  const isRequired = spec.requiredPaths?.some((source) => mayName(source, mount.source ?? path));
  if (mount.kind === "bind" && !isRequired) return true;
  const summary = `The path ${path} does not exist on ${own.node}`;
  const remedy = "Create it, or correct the mount";
  throw refusal(`${summary}. ${remedy}.`, { summary, remedy, isNodeSpecific: true });
}

async function whereElse(
  { state, observations, self, peers }: VolumeDesk,
  { path, spec }: { readonly path: string; readonly spec: ServiceSpec },
  wanted: Abortable,
): Promise<string | undefined> {
  const { reports } = observations.get();
  const others = [...state.get().nodes.values()].filter(
    (node) => node.id !== self && !unmetConstraint(spec, { node, report: reports.get(node.id) }),
  );
  const answers = others.map(({ id, name }) =>
    Array.fromAsync(peers.hasPath(id, { name: path }, wanted)).then(
      ([has]) => (has ? `${name} has it.` : undefined),
      (error: unknown) => `${name} may have it: ${messageOf(error)}`,
    ),
  );
  return (await Promise.all(answers)).find(Boolean);
}

function refusal(message: string, details: FailureDetails): Error {
  return new CodedError<RuntimeErrorCode>("invalid_request", message, { details });
}
