import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ImageFacts } from "../../../../agent/runtime/image-store.ts";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import { codeOf } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { pinnedByContent, withoutPin } from "../../../../model/spec/index.ts";
import { openFileStore } from "../../../../transport/blobs/io/file-store.ts";
import { readArchive } from "../archive.ts";
import { readDocker } from "./docker-command.ts";

const progressEveryMs = 2_000;

/** Sees to it that a member has an image of this machine. Gives what to say of its platform. */
export async function deliverImage(
  context: DeployContext,
  name: string,
  { id, fingerprint, platform, isBuilt }: ImageFacts & { readonly isBuilt: boolean },
): Promise<readonly string[]> {
  const { client, signal } = context;
  const image = pinnedByContent(name, fingerprint);
  const { isThere, notices } = await client
    .call("offerImage", { body: { image, platform, isBuilt }, signal })
    .catch((error: unknown) => {
      if (codeOf(error) !== "not_found") throw error;
      throw new DeployError(
        "conflict",
        "The daemon that was asked takes no images. Upgrade all machines first.",
      );
    });
  if (!isThere) await upload(context, image, id);
  return notices;
}

async function upload(context: DeployContext, image: string, id: string): Promise<void> {
  const { client, signal, now } = context;
  const say = (text: string) => context.note(`${withoutPin(image)}: ${text}\n`);
  say("packing it for the cluster");
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-image-"));
  const pieces = await openFileStore(directory.path);
  const parcel = await readDocker(context, ["image", "save", id], (archive) =>
    readArchive(archive, pieces, { signal }),
  );
  const load = async () =>
    (await client.call("loadImage", { body: { image, parcel }, signal })).missing;
  const missing = await load();
  if (missing.length === 0) return;
  const total = formatBytes(missing.reduce((sum, { size }) => sum + size, 0));
  let sent = 0;
  let saidAt = now();
  async function* counting(digest: string) {
    for await (const chunk of pieces.read(digest)) {
      yield chunk;
      sent += chunk.byteLength;
      if (now() - saidAt < progressEveryMs) continue;
      saidAt = now();
      say(`sent ${formatBytes(sent)} of ${total}`);
    }
  }
  for (const piece of missing) await client.upload(piece, counting(piece.digest), { signal });
  say(`sent ${total}`);
  if ((await load()).length === 0) return;
  throw new DeployError(
    "conflict",
    `Layers of ${withoutPin(image)} were removed from the node while the others were sent. Try again.`,
  );
}
