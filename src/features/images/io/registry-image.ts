// Asks a registry directly about an image, for what the engine does not tell.

import { z } from "zod";
import type { Abortable } from "../../../lib/index.ts";
import { listPlatforms, ociPlatformSchema } from "../../../model/spec/images/oci-platform.ts";
import { isPlatformCompatible, toImagePlatform } from "../../../model/spec/images/platform.ts";
import {
  dockerHubApi,
  type RegistryLogin,
  registryOf,
} from "../../../model/spec/images/registry-login.ts";
import { repositoryOf, withoutPin } from "../../../model/spec/index.ts";
import { digestPattern, RegistryClient, RegistryRequestError } from "./registry-client.ts";

const manifestTypes = [
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "application/vnd.docker.distribution.manifest.v2+json",
].join(", ");

/** More than engines support. It bounds the requests that a manifest can cause. */
const maxLayers = 256;
const descriptorSchema = z.object({ digest: z.string().regex(digestPattern) });
const entrySchema = descriptorSchema.extend({ platform: ociPlatformSchema.optional() });
const manifestSchema = z.union([
  z.object({ manifests: z.array(entrySchema) }),
  z.object({
    config: descriptorSchema,
    layers: z.array(descriptorSchema).max(maxLayers).catch([]),
  }),
]);

type Options = Abortable & {
  readonly logins: readonly RegistryLogin[];
  /** Whether the engine accepts plain HTTP, and any certificate, from this registry. */
  readonly isInsecure: boolean;
};

/** An image that is pinned to a digest. The methods throw if the registry does not serve it. */
export class RegistryImage {
  readonly #client: RegistryClient;
  readonly #digest: string;
  readonly #tag: string;
  /** `HOST/v2/PATH`. */
  readonly #repository: string;
  readonly #isInsecure: boolean;

  constructor(image: string, { logins, isInsecure, signal }: Options) {
    const [, digest = ""] = image.split("@");
    if (!digestPattern.test(digest)) throw new Error(`${image} has no SHA-256 digest`);
    const { host, path } = locateRepository(image);
    const { hostname, host: ownHost } = new URL(`https://${host}`);
    this.#digest = digest;
    this.#tag = withoutPin(image).slice(repositoryOf(image).length + 1) || "latest";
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
      insecureHost: isInsecure ? ownHost : undefined,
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
    return await this.#readConfigPlatforms(manifest.config.digest);
  }

  /** Returns the digest that the image's tag points to now, without downloading a manifest. */
  resolveTag(): Promise<string> {
    return this.#request(`manifests/${this.#tag}`, (url) =>
      this.#client.readDigest(url, manifestTypes),
    );
  }

  /**
   * For a digest of the same repository, returns the manifest that a node of each platform pulls.
   * There are none if the registry has deleted that digest.
   */
  async listManifests(digest: string, nodes: readonly string[]): Promise<Map<string, string>> {
    const found = new Map<string, string>();
    const manifest = await this.#readManifest(digest).catch((error: unknown) => {
      if (error instanceof RegistryRequestError && error.problem.kind === "missing") return null;
      throw error;
    });
    if (manifest === null) return found;
    if ("manifests" in manifest) {
      for (const node of nodes) {
        const entry = findEntry(manifest.manifests, node);
        if (entry !== undefined) found.set(node, entry.digest);
      }
      return found;
    }
    const [platform] = await this.#readConfigPlatforms(manifest.config.digest);
    for (const node of nodes)
      if (platform === undefined || isPlatformCompatible(platform, node)) found.set(node, digest);
    return found;
  }

  /** Lists the digests of the configuration and the layers that a node of this platform pulls. */
  async listBlobs(node: string): Promise<readonly string[]> {
    let manifest = await this.#readManifest(this.#digest);
    if ("manifests" in manifest) {
      const entry = findEntry(manifest.manifests, node);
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

  async #readConfigPlatforms(digest: string): Promise<readonly string[]> {
    const config = await this.#request(`blobs/${digest}`, (url) =>
      this.#client.readJson(url, ociPlatformSchema, "*/*"),
    );
    return listPlatforms([config]);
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

function findEntry(entries: readonly z.infer<typeof entrySchema>[], node: string) {
  return entries.find(({ platform = {} }) =>
    listPlatforms([platform]).includes(toImagePlatform(node)),
  );
}

function locateRepository(image: string): { readonly host: string; readonly path: string } {
  const registry = registryOf(image);
  const repository = repositoryOf(image);
  if (registry !== "docker.io")
    return { host: registry, path: repository.slice(repository.indexOf("/") + 1) };
  const path = repository.replace(/^(?:index\.)?docker\.io\//, "");
  return { host: dockerHubApi, path: path.includes("/") ? path : `library/${path}` };
}
