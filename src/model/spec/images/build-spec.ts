type Pairs = Readonly<Record<string, string>>;

/** How the image of one service of a file is built. Only the machine that reads the file knows it. */
export type BuildSpec = {
  /** As the file calls it, also where it is a container of a pod. */
  readonly service: string;
  readonly image: string;
  /** Under the keys of Compose. Paths are seen from the project's directory. */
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

/** Whether a context is a directory, and no URL, image or service. */
export function isLocalContext(context: string): boolean {
  return !/^(?:[a-z][a-z0-9+-]*:\/\/|git@|github\.com\/|service:)/.test(context);
}

/** The service whose image a context stands for. */
export function serviceOfContext(context: string): string | undefined {
  return /^service:(.*)$/s.exec(context)?.[1];
}

/** What an image is called that its service builds and does not name. */
export function builtImageName(namespace: string, service: string): string {
  // Names of services may have what those of images may not: capitals, and signs in a row.
  return `${namespace}-${service}`
    .toLowerCase()
    .replace(/[._-]{2,}/g, "-")
    .replace(/[._-]$/, "");
}
