type Pairs = Readonly<Record<string, string>>;

/** The `build` section of a service. It stays on the host that reads the manifest. */
export type BuildSpec = {
  /** The service's name in the file, even if it becomes a container of a pod. */
  readonly service: string;
  readonly image: string;
  /** The settings under their Compose keys. Paths are relative to the project directory. */
  readonly keys: {
    readonly context: string;
    readonly dockerfile: string | undefined;
    readonly dockerfile_inline: string | undefined;
    readonly args: Pairs;
    readonly target: string | undefined;
    readonly labels: Pairs;
    readonly tags: string[];
    readonly platforms: string[];
    readonly pull: boolean | undefined;
    readonly no_cache: boolean | undefined;
    readonly no_cache_filter: string[];
    readonly cache_from: string[];
    readonly cache_to: string[];
    readonly additional_contexts: Pairs;
    readonly secrets: { readonly source: string; readonly target: string }[];
    readonly ssh: string[];
    readonly network: string | undefined;
    readonly extra_hosts: string[];
    readonly shm_size: number | undefined;
    readonly ulimits: Readonly<Record<string, { readonly soft: number; readonly hard: number }>>;
    readonly isolation: string | undefined;
    readonly entitlements: string[];
    readonly provenance: string | undefined;
    readonly sbom: string | undefined;
  };
};

/** Whether a build context is a directory, not a URL, image or service. */
export function isLocalContext(context: string): boolean {
  return !/^(?:[a-z][a-z0-9+-]*:\/\/|git@|github\.com\/|service:)/.test(context);
}

/** Returns the service that a `service:NAME` build context refers to. */
export function parseServiceContext(context: string): string | undefined {
  return /^service:(.*)$/s.exec(context)?.[1];
}

/** The default image name for a service that has `build` but no `image`. */
export function builtImageName(namespace: string, service: string): string {
  // Unlike service names, image names allow no capitals or consecutive separators.
  return `${namespace}-${service}`
    .toLowerCase()
    .replace(/[._-]{2,}/g, "-")
    .replace(/[._-]$/, "");
}
