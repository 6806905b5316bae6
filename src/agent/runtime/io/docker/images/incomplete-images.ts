/**
 * Works around moby/moby#49473. The containerd store does not download a layer that it has unpacked
 * from another compression. Such an image runs, but its inspection is empty and its export has only
 * manifests. Both work for a temporary image whose manifest names only blobs that the store has.
 */
import { hash, randomUUID } from "node:crypto";
import { Readable } from "node:stream";
import { json, text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { DockerEngine } from "../docker-engine.ts";

const maxManifestBytes = 2 ** 20;
const maxCached = 200;

const descriptorSchema = z.looseObject({ digest: z.string() });
const manifestSchema = z.looseObject({
  mediaType: z.string().default("application/vnd.oci.image.manifest.v1+json"),
  config: descriptorSchema,
  layers: z.array(descriptorSchema),
});
const contentsSchema = z.array(z.object({ Config: z.string() }));

type Manifest = z.infer<typeof manifestSchema>;

/** By image id, which is a digest of the content. */
const recovered = new Map<string, object>();

/** Like `docker image inspect`, but also returns the configuration of an incomplete image. */
export async function inspectImage(
  engine: DockerEngine,
  name: string,
  options: Abortable,
): Promise<unknown> {
  const inspect = (each: string) =>
    engine.call(
      `The image ${name} cannot be inspected`,
      () => engine.docker.getImage(each).inspect(),
      options,
    );
  const image = await inspect(name);
  if (image.Architecture || !("Descriptor" in image)) return image;
  const recover = async () => {
    await using alias = await createAlias(engine, image.Id, () => [], options);
    const { Os, Architecture, Created, Config, RootFS } = await inspect(alias.tag);
    return { Os, Architecture, Created, Config, RootFS };
  };
  if (!recovered.has(image.Id)) {
    const configuration = await recover().catch(() => options.signal.throwIfAborted());
    // The image may still run, so a failure here must not prevent that.
    if (configuration === undefined) return image;
    if (recovered.size >= maxCached) recovered.clear();
    recovered.set(image.Id, configuration);
  }
  return { ...image, ...recovered.get(image.Id) };
}

/** Creates a temporary image with the same configuration and other layer blobs. */
export async function createAlias(
  engine: DockerEngine,
  id: string,
  replaceLayers: (layers: Manifest["layers"]) => Manifest["layers"],
  options: Abortable,
): Promise<AsyncDisposable & { readonly tag: string }> {
  const errorPrefix = `Cannot read the image ${id}`;
  const save = async () => await findManifest(await engine.docker.getImage(id).get());
  const manifest = await engine.call(errorPrefix, save, options);
  if (manifest === undefined)
    throw new RuntimeError(
      "engine_failed",
      `${errorPrefix}: it has no manifest. Remove it and pull it again.`,
    );
  const tag = `localhost/skein-temporary:${randomUUID()}`;
  const archive = await packManifest({ ...manifest, layers: replaceLayers(manifest.layers) }, tag);
  // An abort could leak the image. A failure to unpack it, which the response may report, is harmless.
  const uncancellable = { signal: engine.closedSignal };
  await engine.call(
    errorPrefix,
    async () => await text(await engine.docker.loadImage(archive)),
    uncancellable,
  );
  const remove = () => engine.docker.getImage(tag).remove({ noprune: true });
  return {
    tag,
    [Symbol.asyncDispose]: () => engine.call(`Cannot remove ${tag}`, remove, uncancellable),
  };
}

/** Of an archive's OCI manifests, returns the one for the image that its `manifest.json` lists. */
async function findManifest(archive: NodeJS.ReadableStream): Promise<Manifest | undefined> {
  const entries = (await import("tar-stream")).extract();
  // An input error also surfaces through the iteration of `entries`.
  pipeline(archive, entries).catch(() => undefined);
  const files = new Map<string, unknown>();
  for await (const entry of entries) {
    const { name, size = 0 } = entry.header;
    if (size > maxManifestBytes) entry.resume();
    else files.set(name, await json(entry).catch(() => undefined));
  }
  const configPath = contentsSchema.safeParse(files.get("manifest.json")).data?.[0]?.Config;
  return [...files.values()]
    .flatMap((file) => manifestSchema.safeParse(file).data ?? [])
    .find(({ config }) => configPath === toBlobPath(config.digest));
}

/** Builds an OCI layout with a manifest, but none of the blobs that it names. */
async function packManifest(manifest: Manifest, tag: string): Promise<Readable> {
  const bytes = Buffer.from(JSON.stringify(manifest));
  const descriptor = {
    mediaType: manifest.mediaType,
    digest: `sha256:${hash("sha256", bytes)}`,
    size: bytes.length,
    annotations: { "io.containerd.image.name": tag },
  };
  const archive = (await import("tar-stream")).pack();
  archive.entry({ name: "oci-layout" }, JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  archive.entry(
    { name: "index.json" },
    JSON.stringify({ schemaVersion: 2, manifests: [descriptor] }),
  );
  archive.entry({ name: toBlobPath(descriptor.digest) }, bytes);
  archive.finalize();
  return Readable.from(archive);
}

function toBlobPath(digest: string): string {
  return `blobs/${digest.replace(":", "/")}`;
}
