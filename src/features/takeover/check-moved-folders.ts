// Refuses a new, empty folder in place of one that a service has used in place, and that has files.

import { ApiError } from "../../api/contract/index.ts";
import type { TakeoverPlan } from "../../api/contract/storage/takeover.ts";
import { type MountSpec, mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { locationNodeName, serviceKeyOf, storageOf } from "../../model/state/index.ts";
import { pathAliases } from "../../model/state/volumes/path-aliases.ts";
import { findStorage, type TakeoverProject } from "./project.ts";
import { isMountedBy } from "./with-directories.ts";

/** @throws ApiError `conflict` if a service would start without the files that it has written. */
export function refuseMovedFolders(
  project: TakeoverProject,
  directories: TakeoverPlan["directories"],
): void {
  const { state, hosts, namespace } = project;
  const aliases = pathAliases(state, namespace);
  for (const spec of project.chosen) {
    const key = serviceKeyOf(spec);
    for (const { path, source } of aliases.filter(({ path }) => !isMountedBy([spec], path))) {
      const location = storageOf(state).get(source)?.locations[0];
      const host = hosts.find(({ node }) => node.id === location?.nodeId);
      if (location === undefined || findStorage(host, source)?.isEmpty !== false) continue;
      const targets = listFormerTargets(project, spec, source);
      const mount = mountsOf(spec.template).find(
        (each) => targets.includes(each.target) && isNewAndEmpty(project, each, directories),
      );
      if (mount === undefined) continue;
      const node = locationNodeName(state, location);
      const stop = state.services.has(key) ? `run \`skein stop ${key}\`, ` : "";
      const lines = [
        `${key} would start without its data: its files for ${mount.target} are still in ${source} on ${node}, and not in ${mount.source}.`,
        `To keep them, ${stop}move them on ${node}, and deploy there. Or mount ${path} again.`,
        "To start without them, mount the old path at another target for one deploy.",
      ];
      throw new ApiError("conflict", lines.join("\n  "));
    }
  }
}

/** Where a service writes to a host path, or did until `down`. */
function listFormerTargets({ state }: TakeoverProject, spec: ServiceSpec, source: string) {
  const key = serviceKeyOf(spec);
  const deployed = state.services.get(key)?.spec;
  if (deployed !== undefined)
    return mountsOf(deployed.template)
      .filter((mount) => mount.source === source && !mount.readOnly)
      .map(({ target }) => target);
  const { locations = [], targets = [] } = storageOf(state).get(source) ?? {};
  return locations.some(({ users }) => users.includes(key)) ? targets : [];
}

/** Whether a mount is of a local folder that has neither been deployed, nor has files on a node. */
function isNewAndEmpty(
  { state, paths, hosts, clientHost, syncedVolumeOf }: TakeoverProject,
  mount: MountSpec,
  directories: TakeoverPlan["directories"],
): boolean {
  const local = paths.find(({ path }) => path === mount.source);
  if (local?.content !== "untracked") return false;
  const inPlace = directories.find(({ path }) => path === local.path);
  if (storageOf(state).has(inPlace?.source ?? syncedVolumeOf(local.path))) return false;
  const host = inPlace ? hosts.find(({ node }) => node.name === inPlace.node) : clientHost;
  return findStorage(host, (inPlace ?? local).source)?.isEmpty !== false;
}
