import type { TaskNetwork } from "../../model/state/index.ts";
import type { Container } from "../runtime/index.ts";
import type { ContainerHealth } from "./health.ts";

const maxPortsTold = 5;

/** Who waits for the wrong port is helped by the right one. */
export function probeText(
  { message, awaited }: ContainerHealth,
  { endpoints }: Container,
  network: TaskNetwork | undefined,
): string {
  const open = network?.tcp ?? [];
  // Where its sockets cannot be seen, these are only the ports that it declares.
  if (awaited === undefined || awaited.some((port) => open.includes(port))) return message;
  const others = open.filter((port) => !endpoints.some(({ target }) => target === port));
  if (others.length === 0) return message;
  return `${message} It listens on port ${others.slice(0, maxPortsTold).join(", ")}: if that is meant, name it in the Compose file.`;
}
