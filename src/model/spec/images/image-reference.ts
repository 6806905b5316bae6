/**
 * Helpers for pinned image references. In a stored spec an image is `NAME`, `NAME@sha256:…` with a
 * registry digest, or `NAME@content:…` with the fingerprint of its layers and config if no registry
 * has it.
 */

/** Whether the reference has a digest or fingerprint. */
export function isPinned(image: string): boolean {
  return image.includes("@");
}

/** Strips the digest or fingerprint. */
export function withoutPin(image: string): string {
  return image.split("@")[0] ?? image;
}

/** Strips the tag and the pin. */
export function repositoryOf(image: string): string {
  return withoutPin(image).replace(/:\w[\w.-]*$/, "");
}

export function pinByContent(image: string, fingerprint: string): string {
  return `${withoutPin(image)}@content:${fingerprint}`;
}

/** Returns the fingerprint, or undefined unless the image is pinned by content. */
export function parseImageFingerprint(image: string): string | undefined {
  return /@content:([a-f0-9]{64})$/.exec(image)?.[1];
}

/**
 * Returns the tag under which an engine stores an image that it did not pull. Engines do not
 * support fingerprints, and accept digests only from a registry.
 */
export function toEngineTag(image: string): string {
  const repository = repositoryOf(image);
  const pin = /@\w+:([a-f0-9]{32})/.exec(image)?.[1];
  if (pin !== undefined) return `${repository}:skein-${pin}`;
  return image === repository ? `${image}:latest` : image;
}

/**
 * Whether a tag was generated for a pin. A registry's image with that tag would be a different one.
 */
export function isPinTag(name: string): boolean {
  return /:skein-[a-f0-9]{32}$/.test(name);
}
