import { buffer } from "node:stream/consumers";
import type { Volume, VolumeStore } from "../../../src/agent/runtime/index.ts";

/**
 * An in-memory `VolumeStore` that keeps each volume's last archive. `onWrite` can delay or alter
 * it.
 */
export function memoryVolumes(ownLabels = {}) {
  const volumes = new Map<string, Volume>();
  const files = new Map<string, Buffer>();
  const paths = new Set<string>();
  const placeholders = new Set<string>();
  const hooks = {
    onWrite: async (archive: Buffer, _signal: AbortSignal, _name: string) => archive,
  };
  const store: VolumeStore = {
    list: async () => [...volumes.values()],
    find: async (name) => volumes.get(name),
    users: async () => [],
    keep: async () => undefined,
    size: async (name) => files.get(name)?.length,
    create: async ({ name, driver = "local", options = {}, labels, isForeign }) =>
      volumes.getOrInsert(name, {
        name,
        driver,
        options,
        labels: { ...(!isForeign && ownLabels), ...labels },
        mountpoint: "",
      }),
    hasPath: async (path) => paths.has(path),
    probe: async (name) => {
      if (!volumes.has(name)) return paths.has(name) ? {} : undefined;
      if (volumes.get(name)?.isSuperseded) return { isSuperseded: true };
      return files.has(name) ? {} : { isEmpty: true };
    },
    superseded: {
      mark: async ({ name }) => {
        const volume = volumes.get(name);
        if (volume === undefined) placeholders.add(name);
        else Object.assign(volume, { isSuperseded: true, reinstatedBy: undefined });
      },
      removePlaceholders: async (isSelected) => {
        for (const name of placeholders) if (isSelected(name)) placeholders.delete(name);
      },
      checkReinstatement: async () => undefined,
      reinstate: async (name, { id }, options) => {
        const { isSuperseded: _mark, ...volume } = await store.create({ name }, options);
        placeholders.delete(name);
        volumes.set(name, { ...volume, reinstatedBy: id });
      },
    },
    makePath: async (path) => void paths.add(path),
    remove: async (name) => void (volumes.delete(name) && files.delete(name)),
    async *read(name) {
      yield files.get(name) ?? Buffer.alloc(1_024);
    },
    write: async (name, archive, { signal }) =>
      void files.set(name, await hooks.onWrite(await buffer(archive), signal, name)),
  };
  return { store, files, paths, placeholders, hooks };
}
