import { buffer } from "node:stream/consumers";
import { pack } from "tar-stream";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import type { createVolumeFixture } from "./volume-fixture.ts";

export type VolumeFixture = Awaited<ReturnType<typeof createVolumeFixture>>;

export const one = { kind: "replicated", replicas: 1 } as const;

export function mount(source: string, readOnly = false): MountSpec {
  return {
    kind: source.startsWith("/") ? "bind" : "volume",
    source,
    target: `/at/${source}`,
    readOnly,
  };
}

export function tarOf(files: Readonly<Record<string, string>>): Promise<Buffer> {
  const archive = pack();
  for (const [name, text] of Object.entries(files)) archive.entry({ name }, text);
  archive.finalize();
  return buffer(archive);
}

/** The volume API as node `c` serves it. */
export function operationsOn({ c: { handlers }, members, signal }: VolumeFixture, volume = "data") {
  const request = { params: { volume }, query: {}, body: undefined, author: "test", signal };
  return {
    list: async () => {
      const { volumes, lost = [] } = await handlers.listVolumes.handle({ ...request, params: {} });
      return [...volumes, ...lost];
    },
    remove: (node: string) => handlers.removeVolume.handle({ ...request, query: { node } }),
    copy: (body = {}) =>
      Array.fromAsync(handlers.copyVolume.handle({ ...request, body: { to: "b", ...body } })),
    export: (body = {}) => Array.fromAsync(handlers.exportVolume.handle({ ...request, body })),
    /** Resolves with the warnings. */
    import: async (archive: Buffer, more = {}) => {
      const body = {
        pieces: [await members.c.content.put([archive], { signal })],
        replace: true,
        ...more,
      };
      const steps = await Array.fromAsync(handlers.importVolume.handle({ ...request, body }));
      return steps.map(({ warning }) => warning).join("");
    },
  };
}
