/**
 * The messages between a primary and its standbys.
 *
 * `btrfs receive` cannot resume, so a transfer outlives its connection. Its stream is cut into
 * numbered blocks, each compressed on its own. The sender keeps a block until the receiver has
 * consumed it, and repeats the kept ones on a new connection. An empty block ends the stream.
 */
import { z } from "zod";
import { groupIdSchema } from "../../../../model/state/replication/volume-group.ts";
import { type DuplexProtocol, unaryProtocol } from "../../../../transport/index.ts";
import { snapshotSchema } from "../../snapshot-schema.ts";

export const blockBytes = 512 * 1024;
/** The output buffer of zstd. Each one that fills costs a round trip to the thread pool. */
export const zstdChunkBytes = (blockBytes * 3) / 4;
/** The number of blocks that may be unacknowledged, which bounds the memory of both sides. */
export const windowBlocks = 16;
/** The receiver repeats its acknowledgement, so that a dead connection differs from a slow disk. */
export const heartbeatMs = 3_000;
/** Either side gives up a transfer that has not advanced for this long. */
export const stallTimeoutMs = 300_000;

const natural = z.int().nonnegative();
const groupEpoch = { group: groupIdSchema, epoch: natural };
const uuids = z.array(z.string()).readonly();

export const prepareProtocol = unaryProtocol({
  id: "/skein/replication-prepare/1",
  request: z.object({ ...groupEpoch, bases: uuids }),
  response: z.object({ uuids, newest: snapshotSchema.optional() }),
  timeoutMs: 10_000,
});

export const transferProtocol: DuplexProtocol = {
  id: "/skein/replication-transfer/1",
  isBulk: true,
  openTimeoutMs: 10_000,
};

/** The first frame of each connection. Blocks follow. */
export const openSchema = z.object({
  id: z.string(),
  isResumed: z.boolean(),
  request: z.object({
    ...groupEpoch,
    snapshot: snapshotSchema,
    base: z.string().optional(),
    diverged: z.string().optional(),
    dataBytes: z.number().nonnegative().optional(),
  }),
});

export const blockSchema = z.object({ index: natural, bytes: z.instanceof(Uint8Array) });

export const statusSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("receiving"), consumed: natural }),
  z.object({ kind: z.literal("stored") }),
  z.object({ kind: z.literal("failed"), message: z.string() }),
]);

export type Block = { readonly index: number; readonly bytes: Uint8Array };
export type TransferStatus = z.infer<typeof statusSchema>;
