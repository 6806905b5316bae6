/**
 * An image in a stored service is `NAME`, `NAME@sha256:…` as a registry served it, or
 * `NAME@content:…`: one that no registry has, by the fingerprint of its layers and settings.
 */

/** Whether it stands for one image only. */
export function isPinned(image: string): boolean {
  return image.includes("@");
}

/** The image as its file may name it. */
export function withoutPin(image: string): string {
  return image.split("@")[0] ?? image;
}

/** Without tag and pin. */
export function repositoryOf(image: string): string {
  return withoutPin(image).replace(/:\w[\w.-]*$/, "");
}

export function pinnedByContent(image: string, fingerprint: string): string {
  return `${withoutPin(image)}@content:${fingerprint}`;
}

/** Undefined unless it is pinned by content. */
export function fingerprintIn(image: string): string | undefined {
  return /@content:([a-f0-9]{64})$/.exec(image)?.[1];
}

/**
 * The tag under which an engine keeps an image that it has not pulled. Engines know nothing of
 * fingerprints, and take a digest from a registry only.
 */
export function engineTagOf(image: string): string {
  const repository = repositoryOf(image);
  const pin = /@\w+:([a-f0-9]{32})/.exec(image)?.[1];
  if (pin !== undefined) return `${repository}:skein-${pin}`;
  return image === repository ? `${image}:latest` : image;
}

/** Whether it is such a tag for a pin: whatever a registry has under it is something else. */
export function isPinTag(name: string): boolean {
  return /:skein-[a-f0-9]{32}$/.test(name);
}
