// The releases whose clients and daemons work with each other.

/** The major and minor version of this program. */
export const currentRelease = "0.7";

/** The only earlier release that this one runs beside. */
export const previousRelease = "0.6";

/** Negative if a version such as `0.6.1` belongs to a release before `release`, positive if after. */
export function compareWithRelease(version: string, release: string): number {
  const majorAndMinor = version.split(".", 2).join(".");
  return majorAndMinor.localeCompare(release, "en", { numeric: true });
}

export function isThisRelease(version: string): boolean {
  return compareWithRelease(version, currentRelease) === 0;
}
