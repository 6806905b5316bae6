import { readFile } from "node:fs/promises";
import type { Container } from "../../../container-runtime.ts";
import type { InspectedContainer } from "../containers/docker-container.ts";

/**
 * Adds the container's pid if its cgroup confirms it. The engine's pid is meaningless to a daemon
 * in a container, or if the engine runs in a VM.
 */
export async function withProcess({
  container,
  enginePid: pid,
}: Pick<InspectedContainer, "container" | "enginePid">): Promise<Container> {
  if (pid === undefined) return container;
  const groups = await readFile(`/proc/${pid}/cgroup`, "utf8").catch(() => "");
  return groups.includes(container.id) ? { ...container, pid } : container;
}
