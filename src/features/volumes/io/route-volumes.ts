// Maps the name by which users know a volume to the store that has its files.

import type { VolumeStore } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import { originalSuffix, poolVolumePrefix } from "../../../model/spec/storage/pool-names.ts";
import { allStorageMounts } from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { hasPooledCopy } from "../volume-views.ts";
import type { VolumeDeps } from "./volume-deps.ts";

export type NamedVolumes = Pick<
  VolumeStore,
  "find" | "size" | "create" | "probe" | "remove" | "read" | "write" | "users"
>;

/**
 * On its primary and standbys, the name of a pooled volume never means a plain one. Other nodes may
 * have a leftover copy of that name, which no probe finds.
 */
export function routeVolumes(
  engine: VolumeStore,
  { state, self }: Pick<VolumeDeps, "state" | "self">,
  loadPooled: () => Promise<NamedVolumes>,
): VolumeStore {
  async function route(name: string, options: Abortable): Promise<[NamedVolumes, string]> {
    if (hasPooledCopy(state.get(), name, self) || name.startsWith(poolVolumePrefix))
      return [await loadPooled(), name];
    // A service cannot reach an original by naming a volume like it.
    const isDeclared =
      name.endsWith(originalSuffix) &&
      allStorageMounts(state.get()).some((each) => each.name === name);
    return [engine, isDeclared ? name : await resolveOriginal(engine, name, options)];
  }
  return {
    list: (options) => engine.list(options),
    keep: (names, options) => engine.keep(names, options),
    hasPath: (path, options) => engine.hasPath(path, options),
    makePath: (path, options) => engine.makePath(path, options),
    superseded: engine.superseded,
    users: async (options) =>
      await (state.get().volumeGroups ? await loadPooled() : engine).users(options),
    find: (given, options) => route(given, options).then(([to, name]) => to.find(name, options)),
    size: (given, options) => route(given, options).then(([to, name]) => to.size(name, options)),
    probe: async (name, options) =>
      await (groupOfVolume(state.get(), name) ? await loadPooled() : engine).probe(name, options),
    remove: (given, options) =>
      route(given, options).then(([to, name]) => to.remove(name, options)),
    create: (definition, options) =>
      route(definition.name, options).then(([to]) => to.create(definition, options)),
    write: (name, archive, options) =>
      route(name, options).then(([to]) => to.write(name, archive, options)),
    async *read(given, options) {
      const [to, name] = await route(given, options);
      yield* to.read(name, options);
    },
  };
}

/** The engine's name for a superseded volume. Any other name is returned as it is. */
export async function resolveOriginal(
  engine: VolumeStore,
  name: string,
  options: Abortable,
): Promise<string> {
  if (name.includes("/") || !name.endsWith(originalSuffix) || (await engine.find(name, options)))
    return name;
  const original = await engine.find(name.slice(0, -originalSuffix.length), options);
  return original?.isSuperseded ? original.name : name;
}
