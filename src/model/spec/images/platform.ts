// Checks whether an image's platform matches a node's.

/** Engines report kernel architecture names, while images use Go's. */
export function toImagePlatform(platform: string): string {
  return platform
    .replace(/\/armv\d+l$/, "/arm")
    .replace(/\/i[3-6]86$/, "/386")
    .replace(/\/x86_64$/, "/amd64")
    .replace(/\/aarch64$/, "/arm64");
}

/** Reduces a platform as users write it, such as `arm64` or `linux/arm64/v8`, to `OS/ARCH`. */
export function normalizePlatform(written: string): string {
  const [first = "", arch] = written.toLowerCase().split("/");
  if (arch !== undefined) return toImagePlatform(`${first}/${arch}`);
  const isOs = first === "linux" || first === "windows";
  return isOs ? `${first}/` : toImagePlatform(`linux/${first}`);
}

/** Whether a node runs an image without emulation. Both platforms are `OS/ARCH`. */
export function isPlatformCompatible(image: string, node: string): boolean {
  const isUnspecified = image.endsWith("/");
  return (
    isUnspecified ||
    image === toImagePlatform(node) ||
    (image === "linux/386" && node === "linux/amd64")
  );
}
