/** Engines name their machine as its kernel does, and images as Go does. */
function inImageWords(platform: string): string {
  return platform.replace(/\/armv\d+l$/, "/arm").replace(/\/i[3-6]86$/, "/386");
}

/** Whether a machine runs an image without an emulator; both as `OS/ARCH`. */
export function runsOn(image: string, machine: string): boolean {
  const isUnsaid = image.endsWith("/");
  return (
    isUnsaid ||
    image === inImageWords(machine) ||
    (image === "linux/386" && machine === "linux/amd64")
  );
}
