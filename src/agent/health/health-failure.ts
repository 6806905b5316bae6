import { reportedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { TaskNetwork } from "../../model/state/index.ts";
import type { Container } from "../runtime/index.ts";
import type { ContainerHealth } from "./health.ts";

const maxPortsTold = 5;

/** Why a container does not serve. If it listens on other ports than the awaited ones, names those. */
export function healthFailure(
  health: ContainerHealth | undefined,
  { endpoints }: Container,
  network: TaskNetwork | undefined,
): TaskFailure | undefined {
  const failure = reportedFailure(health);
  if (failure?.details.ports === undefined) return failure;
  const open = network?.tcp ?? [];
  // Where its sockets cannot be seen, these are only the ports that it declares.
  if (failure.details.ports.some((port) => open.includes(port))) return failure;
  const otherPorts = open
    .filter((port) => !endpoints.some(({ target }) => target === port))
    .slice(0, maxPortsTold);
  if (otherPorts.length === 0) return failure;
  const message = `${failure.message} It listens on port ${otherPorts.join(", ")}: if that is meant, name it in the Compose file.`;
  return { ...failure, message, details: { ...failure.details, otherPorts } };
}
