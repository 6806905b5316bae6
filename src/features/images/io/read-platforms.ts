// Reads the platforms of an image directly from its registry.
//
// Docker names them only for an index and for its own manifest format, and Podman does not at all.
// A single OCI manifest, which most builders now push, has its platform in the image's configuration.

import { z } from "zod";
import type { Abortable } from "../../../lib/index.ts";
import { listPlatforms, ociPlatformSchema } from "../../../model/spec/images/oci-platform.ts";
import {
  dockerHubApi,
  type RegistryLogin,
  registryOf,
} from "../../../model/spec/images/registry-login.ts";
import { repositoryOf } from "../../../model/spec/index.ts";
import { RegistryClient, RegistryRequestError } from "./registry-client.ts";

const manifestTypes = [
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "application/vnd.docker.distribution.manifest.v2+json",
].join(", ");

const digestPattern = /^sha256:[a-f0-9]{64}$/;
const manifestSchema = z.union([
  z.object({ manifests: z.array(z.object({ platform: ociPlatformSchema.optional() })) }),
  z.object({ config: z.object({ digest: z.string().regex(digestPattern) }) }),
]);

type Options = Abortable & {
  readonly logins: readonly RegistryLogin[];
  /** Whether the engine may use plain HTTP for this registry. */
  readonly isInsecure: boolean;
};

/** `image` is pinned to a digest. @throws RegistryRequestError */
export async function readPlatforms(
  image: string,
  { logins, isInsecure, signal }: Options,
): Promise<readonly string[]> {
  const [, digest = ""] = image.split("@");
  if (!digestPattern.test(digest)) return [];
  const { host, path } = locateRepository(image);
  const client = new RegistryClient({
    checkUrl: (url) => {
      if (url.protocol !== "https:" && !isInsecure)
        throw new Error(`${url.host} does not use HTTPS`);
    },
    // A redirect must not lead the credentials to another host.
    openLogins: async (registry) => (registry === registryOf(image) ? logins : []),
    signal,
  });
  const read = async (scheme: string) => {
    const base = `${scheme}://${host}/v2/${path}`;
    const manifestUrl = new URL(`${base}/manifests/${digest}`);
    const manifest = await client.readJson(manifestUrl, manifestSchema, manifestTypes);
    if ("manifests" in manifest) return manifest.manifests.map(({ platform }) => platform ?? {});
    const configUrl = new URL(`${base}/blobs/${manifest.config.digest}`);
    return [await client.readJson(configUrl, ociPlatformSchema, "*/*")];
  };
  try {
    return listPlatforms(await read("https"));
  } catch (error) {
    const hasNoTls = error instanceof RegistryRequestError && error.problem.kind === "connection";
    if (!hasNoTls || !isInsecure) throw error;
    return listPlatforms(await read("http"));
  }
}

function locateRepository(image: string): { readonly host: string; readonly path: string } {
  const registry = registryOf(image);
  const repository = repositoryOf(image);
  if (registry !== "docker.io")
    return { host: registry, path: repository.slice(repository.indexOf("/") + 1) };
  const path = repository.replace(/^(?:index\.)?docker\.io\//, "");
  return { host: dockerHubApi, path: path.includes("/") ? path : `library/${path}` };
}
