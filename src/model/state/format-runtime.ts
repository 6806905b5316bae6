/** Formats `docker 28.5.2`, or `podman 5.8.6` if the Docker runtime's version names that engine. */
export function formatRuntime(kind: string, version: string): string {
  return version.startsWith("Podman ") ? version.toLowerCase() : `${kind} ${version}`.trim();
}
