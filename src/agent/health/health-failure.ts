import { reportedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { TaskNetwork } from "../../model/state/index.ts";
import type { Container } from "../runtime/index.ts";
import type { ContainerHealth } from "./health.ts";

const maxListedPorts = 5;

/**
 * Returns why a container is not ready. If it listens on ports other than the expected ones, the
 * message lists them.
 */
export function describeHealthFailure(
  health: ContainerHealth | undefined,
  { endpoints }: Container,
  network: TaskNetwork | undefined,
): TaskFailure | undefined {
  const failure = reportedFailure(health);
  if (failure?.details.ports === undefined) return failure;
  const open = network?.tcp ?? [];
  // If its sockets cannot be inspected, `open` holds only its declared ports.
  if (failure.details.ports.some((port) => open.includes(port))) return failure;
  const otherPorts = open
    .filter((port) => !endpoints.some(({ target }) => target === port))
    .slice(0, maxListedPorts);
  if (otherPorts.length === 0) return failure;
  const message = `${failure.message} It listens on port ${otherPorts.join(", ")}: if that is the right port, set it in the Compose file.`;
  return { ...failure, message, details: { ...failure.details, otherPorts } };
}
