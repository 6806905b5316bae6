// The peer RPCs that list, remove, read and fill the volumes of another node.

import { z } from "zod";
import {
  fingerprintTar,
  verifyTarComplete,
} from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { volumeViewSchema } from "../../../api/contract/storage/volumes.ts";
import { type Abortable, type NodeId, nodeId } from "../../../lib/index.ts";
import { type Piece, pieceSchema } from "../../../lib/piece.ts";
import { oneAhead, portions } from "../../../lib/portions.ts";
import { VolumeFill } from "./fill-volume.ts";
import type { OwnVolumes } from "./own-volumes.ts";
import type { VolumeParts } from "./volume-parts.ts";
import { serveVolumeRpc } from "./volume-rpc.ts";

/** Only one blob is on each disk at a time, so a copy needs little space beyond the volume. */
const pieceBytes = 16 * 2 ** 20;
const viewsPerAnswer = 200;
const progressMs = 500;

const named = z.object({ name: z.string() });
const texts = z.record(z.string(), z.string()).optional();
const fillSchema = z.object({
  definition: named.extend({
    driver: z.string().optional(),
    options: texts,
    labels: texts,
    isForeign: z.boolean(),
  }),
  from: z.string().transform(nodeId),
  /**
   * The blobs of an uploaded archive. If absent, the volume of the same name on `from` is copied.
   */
  pieces: z.array(pieceSchema).optional(),
  replace: z.boolean(),
  force: z.boolean().optional(),
});
const progressSchema = z.object({
  step: z.string(),
  bytes: z.number(),
  warning: z.string().optional(),
});

export const volumeProtocols = {
  list: {
    id: "/skein/volume-list/1",
    request: named.partial().extend({ withSize: z.boolean().optional() }),
    response: z.array(volumeViewSchema),
  },
  remove: { id: "/skein/volume-remove/1", request: named, response: named },
  path: { id: "/skein/volume-path/1", request: named, response: z.boolean() },
  send: { id: "/skein/volume-send/1", request: named, response: pieceSchema },
  fingerprint: { id: "/skein/volume-fingerprint/1", request: named, response: z.string() },
  fill: { id: "/skein/volume-fill/1", request: fillSchema, response: progressSchema },
};

export type VolumePeers = ReturnType<typeof serveVolumes>;

/** Serves this node's volumes, and returns the clients for those of any node. */
export function serveVolumes(parts: VolumeParts, own: OwnVolumes) {
  return {
    list: serveVolumeRpc(parts, volumeProtocols.list, async function* ({ name, withSize }, wanted) {
      const views = await own.views(name, wanted);
      for (const view of withSize ? views : [])
        view.sizeBytes = (await own.store.size(view.name, wanted)) ?? null;
      while (views.length > 0) yield views.splice(0, viewsPerAnswer);
    }),
    remove: serveVolumeRpc(parts, volumeProtocols.remove, async function* ({ name }, wanted) {
      await own.remove(name, wanted);
      yield { name };
    }),
    hasPath: serveVolumeRpc(parts, volumeProtocols.path, async function* ({ name }, wanted) {
      yield await own.offerPath(name, wanted);
    }),
    ...serveFiles(parts, own),
  };
}

function serveFiles(parts: VolumeParts, own: OwnVolumes) {
  const { content, self } = parts;
  const filling = new Set<string>();

  const send = serveVolumeRpc(parts, volumeProtocols.send, async function* ({ name }, wanted) {
    for await (const portion of oneAhead(portions(read(self, name, wanted), pieceBytes))) {
      const piece = await content.put([portion], wanted);
      await using _lent = lent(piece);
      yield piece;
    }
  });

  const fingerprint = serveVolumeRpc(
    parts,
    volumeProtocols.fingerprint,
    async function* ({ name }, wanted) {
      yield await fingerprintTar(own.store.read(name, wanted));
    },
  );

  /** Reads a volume on any node as an archive. */
  function read(node: NodeId, name: string, wanted: Abortable): AsyncIterable<Uint8Array> {
    if (node === self) return verifyTarComplete(own.store.read(name, wanted));
    return fetched(node, send(node, { name }, wanted), wanted);
  }

  async function* fetched(
    node: NodeId,
    pieces: AsyncIterable<Piece> | Piece[],
    { signal }: Abortable,
  ) {
    for await (const piece of pieces) {
      await using _lent = lent(piece);
      await content.fetch(piece, { from: [node], signal });
      yield* content.read(piece.digest);
    }
  }

  function lent({ digest }: Piece): AsyncDisposable {
    const undo = new AsyncDisposableStack();
    undo.defer(() => content.drop(digest));
    undo.use(content.hold([digest]));
    return undo;
  }

  /** Both are read again, which also detects a change of the original. */
  async function compare(from: NodeId, name: string, wanted: Abortable): Promise<void> {
    const both = await Promise.all(
      [from, self].map((node) => Array.fromAsync(fingerprint(node, { name }, wanted))),
    );
    if (new Set(both.flat()).size === 1) return;
    throw new ApiError(
      "conflict",
      `The copy of ${name} on ${own.node} differs from the original. Check whether something else is writing to it.`,
    );
  }

  const fill = serveVolumeRpc(
    parts,
    volumeProtocols.fill,
    async function* ({ definition, from, pieces, replace, force = false }, asked) {
      const { name } = definition;
      if (filling.has(name))
        throw new ApiError("conflict", `${own.node} is still writing to ${name}. Try again.`);
      const over = new AbortController();
      const wanted = { signal: AbortSignal.any([asked.signal, over.signal]) };
      const progress = { step: "copying", bytes: 0 };
      async function* archive() {
        const source = pieces ? fetched(from, pieces, wanted) : read(from, name, wanted);
        for await (const bytes of oneAhead(portions(source, pieceBytes))) {
          progress.bytes += bytes.length;
          yield bytes;
        }
      }
      filling.add(name);
      const work = new VolumeFill(parts, own, {
        definition,
        archive: archive(),
        replace,
        force,
        compare: pieces ? undefined : (options) => compare(from, name, options),
        report: (change) => Object.assign(progress, change),
      }).run(wanted);
      const ended = Promise.allSettled([work]).then(() => filling.delete(name));
      try {
        while (!(await Promise.race([ended, parts.clock.sleep(progressMs, wanted)])))
          yield { ...progress };
        await work;
        yield progress;
      } finally {
        over.abort();
        await ended;
      }
    },
  );

  return { read, fill };
}
