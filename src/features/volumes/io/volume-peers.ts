// The peer RPCs that list, remove, read and fill the volumes of another node.

import { z } from "zod";
import { fingerprintTar } from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { volumeViewSchema } from "../../../api/contract/storage/volumes.ts";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import { batchChunks, readAhead } from "../../../lib/chunks.ts";
import { type Abortable, type NodeId, nodeId } from "../../../lib/index.ts";
import { fetchSeries, seriesBlobSchema, storeSeries } from "../../../transport/blobs/index.ts";
import { VolumeFiller } from "./fill-volume.ts";
import type { LocalVolumes } from "./local-volumes.ts";
import type { VolumeDeps } from "./volume-deps.ts";
import { serveVolumeRpc } from "./volume-rpc.ts";

/** Only two blobs are on each disk at a time, so a copy needs little space beyond the volume. */
const blobBytes = 16 * 2 ** 20;
const viewsPerResponse = 200;
const progressMs = 500;

const named = z.object({ name: z.string() });
const stringMap = z.record(z.string(), z.string()).optional();
const fillSchema = z.object({
  definition: named.extend({
    driver: z.string().optional(),
    options: stringMap,
    labels: stringMap,
    isForeign: z.boolean(),
  }),
  from: z.string().transform(nodeId),
  /**
   * The blobs of an uploaded archive. If absent, the volume of the same name on `from` is copied.
   */
  pieces: z.array(blobRefSchema).optional(),
  replace: z.boolean(),
  force: z.boolean().optional(),
});
const progressSchema = z.object({
  step: z.string(),
  bytes: z.number(),
  warning: z.string().optional(),
});

/** How a volume's node has dealt with its database. */
const readingSchema = z.object({
  wasPaused: z.boolean().optional(),
  warning: z.string().optional(),
});

export type Reading = z.infer<typeof readingSchema>;
type ReadOptions = Abortable & { readonly onOpen?: (reading: Reading) => void };

export const volumeProtocols = {
  list: {
    id: "/skein/volume-list/1",
    request: named.partial().extend({ withSize: z.boolean().optional() }),
    response: z.array(volumeViewSchema),
  },
  remove: { id: "/skein/volume-remove/1", request: named, response: named },
  path: { id: "/skein/volume-path/1", request: named, response: z.boolean() },
  send: {
    id: "/skein/volume-send/1",
    request: named,
    response: seriesBlobSchema.extend(readingSchema.shape),
  },
  fingerprint: { id: "/skein/volume-fingerprint/1", request: named, response: z.string() },
  fill: { id: "/skein/volume-fill/1", request: fillSchema, response: progressSchema },
};

export type VolumePeers = ReturnType<typeof serveVolumes>;

/** Serves this node's volumes, and returns the clients for those of any node. */
export function serveVolumes(deps: VolumeDeps, local: LocalVolumes) {
  return {
    list: serveVolumeRpc(deps, volumeProtocols.list, async function* ({ name, withSize }, options) {
      const views = await local.views(name, options);
      for (const view of withSize ? views : [])
        view.sizeBytes ??= (await local.store.size(view.name, options)) ?? null;
      while (views.length > 0) yield views.splice(0, viewsPerResponse);
    }),
    remove: serveVolumeRpc(deps, volumeProtocols.remove, async function* ({ name }, options) {
      await local.remove(name, options);
      yield { name };
    }),
    hasPath: serveVolumeRpc(deps, volumeProtocols.path, async function* ({ name }, options) {
      yield await local.offerPath(name, options);
    }),
    ...serveFiles(deps, local),
  };
}

function serveReading(deps: VolumeDeps, local: LocalVolumes) {
  const { content, self } = deps;

  const send = serveVolumeRpc(deps, volumeProtocols.send, async function* ({ name }, options) {
    await using source = await open(name, options);
    const { wasPaused, warning } = source;
    const chunks = readAhead(batchChunks(source.read(options), blobBytes));
    for await (const blob of storeSeries(content, chunks, options))
      yield { ...blob, wasPaused, warning };
  });

  /** Prepares a volume of this node for reading. */
  async function open(name: string, options: Abortable) {
    const { openExport } = await import("./databases/open-export.ts");
    return await openExport(deps, local, name, options);
  }

  /** Reads a volume on any node as an archive. */
  async function* read(node: NodeId, name: string, { onOpen, signal }: ReadOptions) {
    if (node === self) {
      await using source = await open(name, { signal });
      onOpen?.(source);
      return yield* source.read({ signal });
    }
    async function* blobs() {
      for await (const { wasPaused, warning, ...blob } of send(node, { name }, { signal })) {
        onOpen?.({ wasPaused, warning });
        yield blob;
      }
    }
    yield* fetchSeries(content, blobs(), { signal, from: node });
  }

  return { open, read };
}

function serveFiles(deps: VolumeDeps, local: LocalVolumes) {
  const { content, self } = deps;
  const { open, read } = serveReading(deps, local);
  const filling = new Set<string>();

  const fingerprint = serveVolumeRpc(
    deps,
    volumeProtocols.fingerprint,
    async function* ({ name }, options) {
      yield await fingerprintTar(local.store.read(name, options));
    },
  );

  /** Both are read again, which also detects a change of the original. */
  async function compare(from: NodeId, name: string, options: Abortable): Promise<void> {
    const both = await Promise.all(
      [from, self].map((node) => Array.fromAsync(fingerprint(node, { name }, options))),
    );
    const [original, copy] = both.flat();
    if (original === copy) return;
    // The original's node may have read it through its engine, which this path also selects. Unlike
    // tar, the engine reports hard links between pipes or devices.
    if (original === (await fingerprintTar(local.store.read(name, { ...options, path: "." }))))
      return;
    throw new ApiError(
      "conflict",
      `The copy of ${name} on ${local.node} differs from the original. Check whether something else is writing to it.`,
    );
  }

  const fill = serveVolumeRpc(
    deps,
    volumeProtocols.fill,
    async function* ({ definition, from, pieces: blobs, replace, force = false }, context) {
      const { name } = definition;
      const target = await local.forFilling(name, context);
      if (filling.has(name))
        throw new ApiError("conflict", `${local.node} is still writing to ${name}. Try again.`);
      const finished = new AbortController();
      const options = { signal: AbortSignal.any([context.signal, finished.signal]) };
      const progress = { step: "copying", bytes: 0 };
      async function* archive() {
        const source = blobs
          ? fetchSeries(
              content,
              blobs.map((blob, index) => ({ ...blob, next: blobs[index + 1] })),
              { ...options, from },
            )
          : read(from, name, options);
        for await (const bytes of readAhead(batchChunks(source, blobBytes))) {
          progress.bytes += bytes.length;
          yield bytes;
        }
      }
      filling.add(name);
      const work = new VolumeFiller(deps, target, {
        definition,
        archive: archive(),
        replace,
        force,
        compare: blobs ? undefined : (options) => compare(from, name, options),
        report: (change) => Object.assign(progress, change),
      }).run(options);
      const ended = Promise.allSettled([work]).then(() => filling.delete(name));
      try {
        while (!(await Promise.race([ended, deps.clock.sleep(progressMs, options)])))
          yield { ...progress };
        await work;
        yield progress;
      } finally {
        finished.abort();
        await ended;
      }
    },
  );

  return { open, read, fill };
}
