import { formatBindAddress, isHttpPort, type TaskTemplate } from "../../model/spec/index.ts";
import type { NodeReport, TaskStatus } from "../../model/state/index.ts";

/** Formats each host port of a task as `[ADDRESS:]8080->80/tcp`. */
export function formatHostPorts(
  template: TaskTemplate | undefined,
  status: TaskStatus | undefined,
  node: Pick<NodeReport, "httpPort"> | undefined,
): string[] {
  const requested = template?.hostPorts ?? [];
  const shared = requested
    .filter((port) => status?.phase === "running" && isHttpPort(port, node?.httpPort))
    .map(({ published: hostPort = 0, target, protocol }) => ({ hostPort, target, protocol }));
  const texts = [...shared, ...(status?.hostPorts ?? [])].flatMap((bound) =>
    findBindAddresses(bound, requested).map((address) =>
      formatBindAddress(address, `${bound.hostPort}->${bound.target}/${bound.protocol}`),
    ),
  );
  return [...new Set(texts)];
}

/** Returns the addresses as written in the template. Undefined means all addresses. */
function findBindAddresses(
  { hostPort, target, protocol, address }: TaskStatus["hostPorts"][number],
  requested: TaskTemplate["hostPorts"],
): readonly (string | undefined)[] {
  const matching = requested.filter(
    (port) =>
      port.target === target &&
      port.protocol === protocol &&
      (port.published ?? hostPort) === hostPort,
  );
  const addresses = matching.map((port) => port.address);
  if (matching.length === 0) return [undefined];
  if (matching.every(({ published }) => published !== undefined)) return addresses;
  // The engine chose the port, so its number does not identify the template's entry.
  if (addresses.includes(address)) return [address];
  return addresses.includes(undefined) ? [undefined] : addresses;
}
