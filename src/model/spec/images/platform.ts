// Checks whether an image's platform matches a node's.

/** Engines report kernel architecture names, while images use Go's. */
function inImageWords(platform: string): string {
  return platform.replace(/\/armv\d+l$/, "/arm").replace(/\/i[3-6]86$/, "/386");
}

/** Whether a node runs an image without emulation. Both platforms are `OS/ARCH`. */
export function runsOn(image: string, machine: string): boolean {
  const isUnsaid = image.endsWith("/");
  return (
    isUnsaid ||
    image === inImageWords(machine) ||
    (image === "linux/386" && machine === "linux/amd64")
  );
}
