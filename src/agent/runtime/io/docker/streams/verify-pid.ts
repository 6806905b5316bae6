import { readFile } from "node:fs/promises";
import type { Container } from "../../../container-runtime.ts";
import type { InspectedContainer } from "../containers/docker-container.ts";

/**
 * Adds the container's pid if its cgroup confirms it. The engine's pid is meaningless to a daemon
 * in a container, or if the engine runs in a VM.
 */
export async function withVerifiedPid({
  container,
  enginePid: pid,
}: Pick<InspectedContainer, "container" | "enginePid">): Promise<Container> {
  if (pid === undefined) return container;
  const cgroups = await readFile(`/proc/${pid}/cgroup`, "utf8").catch(() => "");
  return cgroups.includes(container.id) ? { ...container, pid } : container;
}
