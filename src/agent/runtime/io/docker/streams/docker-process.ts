import { readFile } from "node:fs/promises";
import type { Container } from "../../../container-runtime.ts";
import type { InspectedContainer } from "../containers/docker-container.ts";

/**
 * The container with its process, if the engine's number means the same here: to a daemon that is
 * in a container itself, or whose engine is in a virtual machine, it is another process or none.
 */
export async function withProcess({
  container,
  enginePid: pid,
}: Pick<InspectedContainer, "container" | "enginePid">): Promise<Container> {
  if (pid === undefined) return container;
  const groups = await readFile(`/proc/${pid}/cgroup`, "utf8").catch(() => "");
  return groups.includes(container.id) ? { ...container, pid } : container;
}
