// Asks a registry directly about an image, for what the engine does not tell.

import { z } from "zod";
import type { Abortable } from "../../../lib/index.ts";
import { listPlatforms, ociPlatformSchema } from "../../../model/spec/images/oci-platform.ts";
import { toImagePlatform } from "../../../model/spec/images/platform.ts";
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

/** More than engines support. It bounds the requests that a manifest can cause. */
const maxLayers = 256;
const digestPattern = /^sha256:[a-f0-9]{64}$/;
const descriptorSchema = z.object({ digest: z.string().regex(digestPattern) });
const manifestSchema = z.union([
  z.object({
    manifests: z.array(descriptorSchema.extend({ platform: ociPlatformSchema.optional() })),
  }),
  z.object({
    config: descriptorSchema,
    layers: z.array(descriptorSchema).max(maxLayers).catch([]),
  }),
]);

type Options = Abortable & {
  readonly logins: readonly RegistryLogin[];
  /** Whether the engine may use plain HTTP for this registry. */
  readonly isInsecure: boolean;
};

/** An image that is pinned to a digest. The methods throw if the registry does not serve it. */
export class RegistryImage {
  readonly #client: RegistryClient;
  readonly #digest: string;
  /** `HOST/v2/PATH`. */
  readonly #repository: string;
  readonly #isInsecure: boolean;

  constructor(image: string, { logins, isInsecure, signal }: Options) {
    const [, digest = ""] = image.split("@");
    if (!digestPattern.test(digest)) throw new Error(`${image} has no SHA-256 digest`);
    const { host, path } = locateRepository(image);
    const { hostname } = new URL(`https://${host}`);
    this.#digest = digest;
    this.#repository = `${host}/v2/${path}`;
    this.#isInsecure = isInsecure;
    this.#client = new RegistryClient({
      // A tenant's registry chooses redirects and token servers. Without TLS, those could be any
      // internal service, such as a cloud's metadata.
      checkUrl: (url) => {
        const mayBePlain = isInsecure && url.hostname === hostname;
        if (url.protocol !== "https:" && !mayBePlain)
          throw new Error(`${url.host} does not use HTTPS`);
      },
      // A redirect must not lead the credentials to another host.
      openLogins: async (registry) => (registry === registryOf(image) ? logins : []),
      signal,
    });
  }

  /**
   * Docker names the platforms only for an index and for its own manifest format, and Podman not at
   * all. A single OCI manifest, which most builders now push, has its platform in the configuration.
   */
  async readPlatforms(): Promise<readonly string[]> {
    const manifest = await this.#readManifest(this.#digest);
    if ("manifests" in manifest)
      return listPlatforms(manifest.manifests.map(({ platform }) => platform ?? {}));
    const config = await this.#request(`blobs/${manifest.config.digest}`, (url) =>
      this.#client.readJson(url, ociPlatformSchema, "*/*"),
    );
    return listPlatforms([config]);
  }

  /** Lists the digests of the configuration and the layers that a node of this platform pulls. */
  async listBlobs(node: string): Promise<readonly string[]> {
    let manifest = await this.#readManifest(this.#digest);
    if ("manifests" in manifest) {
      const entry = manifest.manifests.find(({ platform = {} }) =>
        listPlatforms([platform]).includes(toImagePlatform(node)),
      );
      if (entry !== undefined) manifest = await this.#readManifest(entry.digest);
    }
    if ("manifests" in manifest) return [];
    return [manifest.config, ...manifest.layers].map(({ digest }) => digest);
  }

  /** Costs no manifest request. False also if the registry or its CDN is unreachable. */
  async servesBlob(digest: string, onProgress: () => void): Promise<boolean> {
    try {
      return await this.#request(`blobs/${digest}`, (url) =>
        this.#client.isServed(url, onProgress),
      );
    } catch (error) {
      if (error instanceof RegistryRequestError) return false;
      throw error;
    }
  }

  #readManifest(digest: string) {
    return this.#request(`manifests/${digest}`, (url) =>
      this.#client.readJson(url, manifestSchema, manifestTypes),
    );
  }

  /** Like the engine, tries an insecure registry with TLS first. */
  async #request<Result>(path: string, send: (url: URL) => Promise<Result>): Promise<Result> {
    try {
      return await send(new URL(`https://${this.#repository}/${path}`));
    } catch (error) {
      const hasNoTls = error instanceof RegistryRequestError && error.problem.kind === "connection";
      if (!hasNoTls || !this.#isInsecure) throw error;
      return await send(new URL(`http://${this.#repository}/${path}`));
    }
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
