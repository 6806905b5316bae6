import { access } from "node:fs/promises";
import type { RuntimeErrorCode } from "../../../agent/runtime/index.ts";
import { type Abortable, CodedError, messageOf } from "../../../lib/index.ts";
import type { FailureDetails } from "../../../model/reasons/schemas.ts";
import {
  driverText,
  type MountSpec,
  machinePathOf,
  runsPerNode,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import {
  mayName,
  namesRules,
  rulesOf,
  sameValue,
  unmetConstraint,
} from "../../../model/state/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import type { VolumeDesk } from "./find-volumes.ts";
import type { OwnVolumes } from "./own-volumes.ts";

type Use = { readonly source: string; readonly mount: MountSpec; readonly spec: ServiceSpec };

/** Sees to it that a container finds the volumes and directories that its manifest means. */
export function prepareMounts(desk: VolumeDesk, own: OwnVolumes): PrestartHook {
  return async (request, wanted) => {
    const { tasks, services } = desk.state.get();
    const task = tasks.get(request.taskId);
    const spec = task && services.get(task.service)?.spec;
    if (desk.runtime.volumes === undefined || spec === undefined) return request;
    for (const mount of request.template.mounts) {
      const { kind, source, delivery } = mount;
      if (source === undefined) continue;
      if (kind === "volume") refuseIncomplete(own, source);
      if (delivery !== undefined) continue;
      if (kind === "volume") await prepareVolume(desk, own, { source, mount, spec }, wanted);
      const path = machinePathOf(mount);
      if (path !== undefined) await preparePath(desk, own, { source: path, mount, spec }, wanted);
    }
    return request;
  };
}

function refuseIncomplete(own: OwnVolumes, name: string): void {
  if (!own.isIncomplete(name)) return;
  const summary = `The volume ${name} on ${own.node} is incomplete: a copy or an import has not ended`;
  const remedy = `Repeat that, or start empty after: skein volume rm ${name} --node ${own.node}`;
  throw refusal(`${summary}. ${remedy}`, { summary, remedy });
}

/** An engine mounts whatever has the name, and says nothing of the options that it passes over. */
async function prepareVolume(
  { tell }: VolumeDesk,
  own: OwnVolumes,
  { source: name, mount, spec }: Use,
  wanted: Abortable,
): Promise<void> {
  const { driver = { name: "local", options: {} }, volumeLabels } = mount;
  const labels = { ...volumeLabels, "skein.namespace": spec.namespace };
  const isExternal = Object.entries(spec.volumes ?? {}).some(
    ([source, care]) => care.isExternal && mayName(source, name),
  );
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
      `The external volume ${name} was not on ${own.node}: ${spec.name} starts with a new one.`,
    );
  }
  const isSameDriver = [driver.name, `${driver.name}:latest`].includes(volume.driver);
  // Of a plugin's volume only the engine that made it knows the options.
  const isUntold = driver.name !== "local" && (isExternal || sameValue(volume.options, {}));
  if (isSameDriver && (isUntold || sameValue(volume.options, driver.options))) return;
  const is = driverText({ name: volume.driver, options: volume.options });
  const asked = driverText(driver) === is ? "another password" : driverText(driver);
  const difference = `It is ${is}, and ${spec.name} asks for ${asked}.`;
  if (mount.driver !== undefined || (own.isOwn(volume) && !isExternal)) {
    const summary = `The volume ${name} on ${own.node} was made with other options, which cannot be changed`;
    const remedy = "give the volume another `name`, or remove the old one";
    throw refusal(`${summary}: ${remedy}. ${difference}`, { summary, remedy });
  }
  // Made by hand for this service, as one had to before manifests could say so.
  if (!isExternal) {
    tell(
      "VolumeUnexpected",
      name,
      `The volume ${name} on ${own.node} is used as somebody has made it; write \`external: true\` if that is meant. ${difference}`,
    );
  }
}

/** Compose makes a missing directory. Here an empty one must not stand in for another machine's. */
async function preparePath(
  desk: VolumeDesk,
  own: OwnVolumes,
  { source: path, mount, spec }: Use,
  wanted: Abortable,
): Promise<void> {
  // Under older rules `requiredPaths` is not stored.
  if (rulesOf(desk.state.get()) < namesRules) return;
  // Nearly always the daemon sees what the engine sees, and to ask that takes a container.
  const isSeen = await access(path).then(
    () => true,
    () => false,
  );
  if (isSeen || (await own.store.hasPath(path, wanted))) return;
  if (!mount.createsSource && !runsPerNode(spec.mode)) {
    const doubt = await whereElse(desk, { path, spec }, wanted);
    if (doubt !== undefined) {
      const summary = `The path ${path} does not exist on ${own.node}, and ${doubt}`;
      const remedy = "To start empty here, make it.";
      throw refusal(`${summary} ${remedy}`, { summary, remedy });
    }
  }
  // The engine says that these are missing.
  if (mount.kind !== "bind" || spec.requiredPaths?.some((source) => mayName(source, path))) return;
  await own.store.makePath(path, wanted);
  desk.tell("DirectoryMade", path, `${path} was made on ${own.node}, empty, for ${spec.name}.`);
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
