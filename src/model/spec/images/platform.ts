// Checks whether an image's platform matches a node's.

/** Engines report kernel architecture names, while images use Go's. */
function toImagePlatform(platform: string): string {
  return platform.replace(/\/armv\d+l$/, "/arm").replace(/\/i[3-6]86$/, "/386");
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
