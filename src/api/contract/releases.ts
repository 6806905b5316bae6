// The releases whose clients and daemons work with each other.

/** The major and minor version of this program. */
export const currentRelease = "0.6";

/** The oldest release whose client a daemon serves, and whose daemon the CLI can upgrade. */
export const previousRelease = "0.5";

/** Negative if a version such as `0.6.1` belongs to a release before `release`, positive if after. */
export function compareWithRelease(version: string, release: string): number {
  const majorAndMinor = version.split(".", 2).join(".");
  return majorAndMinor.localeCompare(release, "en", { numeric: true });
}
