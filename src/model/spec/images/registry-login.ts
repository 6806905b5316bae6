/** What a registry lets somebody in with, in the words of the engine's API. */
export type RegistryLogin =
  | { readonly username: string; readonly password: string }
  | { readonly identitytoken: string };

const hub = "docker.io";

/** `HOST[:PORT]`, by the engine's own rule: a login must go where the pull goes. */
export function registryOf(image: string): string {
  return registryAt(/^([^/]*[.:A-Z][^/]*|localhost)\//.exec(image)?.[1] ?? hub);
}

/** `HOST[:PORT]` of an address as people and Docker's files write it: `https://HOST/v1/`. */
export function registryAt(address: string): string {
  const host = address
    .toLowerCase()
    .replace(/^https?:\/\//, "")
    .replace(/\/.*/s, "");
  return host === `index.${hub}` ? hub : host;
}

/** As engines and credential helpers know it. */
export function serverAddressOf(registry: string): string {
  return registry === hub ? `https://index.${hub}/v1/` : registry;
}

/** Under which the cluster keeps a login; without a namespace it is for all. */
export function loginName(registry: string, namespace?: string): string {
  return namespace === undefined ? registry : `${namespace}@${registry}`;
}
