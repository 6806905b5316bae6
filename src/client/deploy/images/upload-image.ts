import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { readImageArchive } from "../../../features/images/io/archive.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { ImageManifest } from "../../../model/spec/image-manifest.ts";
import type { PlatformImages } from "../../../model/spec/images/platform-images.ts";
import { pinByContent, withoutPin } from "../../../model/spec/index.ts";
import { openFileBlobStore } from "../../../transport/blobs/io/file-store.ts";
import { type LocalVariant, readDocker } from "./docker-command.ts";

const progressIntervalMs = 2_000;

/** Pins each variant of a local image by its content. */
export function pinVariants(name: string, variants: readonly LocalVariant[]): PlatformImages {
  return Object.fromEntries(
    variants.map(({ platform, fingerprint }) => [platform, pinByContent(name, fingerprint)]),
  );
}

/** Uploads a local image unless a node already has it. Returns warnings about its platform. */
export async function uploadImage(
  context: DeployContext,
  name: string,
  { id, fingerprint, platform, selector, isBuilt }: LocalVariant & { readonly isBuilt: boolean },
): Promise<readonly string[]> {
  const { client, signal } = context;
  const image = pinByContent(name, fingerprint);
  const { isThere, notices } = await client.call("offerImage", {
    body: { image, platform, isBuilt },
    signal,
  });
  const flags = selector === undefined ? [] : [`--platform=${selector}`];
  if (!isThere)
    await uploadImageArchive(context, image, (parse) =>
      readDocker(context, ["image", "save", ...flags, id], parse),
    );
  return notices;
}

type ParseArchive = (archive: AsyncIterable<Uint8Array>) => Promise<ImageManifest>;

/** Uploads the layers of a `docker save` archive that the connected node lacks, and loads it. */
export async function uploadImageArchive(
  context: DeployContext,
  image: string,
  read: (parse: ParseArchive) => Promise<ImageManifest>,
): Promise<void> {
  const { client, signal, now } = context;
  const report = (text: string) => context.note(`${withoutPin(image)}: ${text}\n`);
  report("packing for upload");
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-image-"));
  const blobs = await openFileBlobStore(directory.path);
  const manifest = await read((archive) => readImageArchive(archive, blobs, { signal }));
  const load = async () =>
    (await client.call("loadImage", { body: { image, parcel: manifest }, signal })).missing;
  const missing = await load();
  if (missing.length === 0) return;
  const total = formatBytes(missing.reduce((sum, { size }) => sum + size, 0));
  let sent = 0;
  let reportedAt = now();
  async function* readWithProgress(digest: string) {
    for await (const chunk of blobs.read(digest)) {
      yield chunk;
      sent += chunk.byteLength;
      if (now() - reportedAt < progressIntervalMs) continue;
      reportedAt = now();
      report(`sent ${formatBytes(sent)} of ${total}`);
    }
  }
  for (const blob of missing) await client.upload(blob, readWithProgress(blob.digest), { signal });
  report(`sent ${total}`);
  if ((await load()).length === 0) return;
  throw new DeployError(
    "conflict",
    `Some layers of ${withoutPin(image)} were removed from the node during the upload. Try again.`,
  );
}
