import { atAddress, isHttpPort, type TaskTemplate } from "../../model/spec/index.ts";
import type { NodeReport, TaskStatus } from "../../model/state/index.ts";

/** `[ADDRESS:]8080->80/tcp` for each port that a task has of its node. */
export function hostPortTexts(
  template: TaskTemplate | undefined,
  status: TaskStatus | undefined,
  node: Pick<NodeReport, "httpPort"> | undefined,
): string[] {
  const asked = template?.hostPorts ?? [];
  const shared = asked
    .filter((port) => status?.phase === "running" && isHttpPort(port, node?.httpPort))
    .map(({ published: hostPort = 0, target, protocol }) => ({ hostPort, target, protocol }));
  const texts = [...shared, ...(status?.hostPorts ?? [])].flatMap((bound) =>
    addressesOf(bound, asked).map((address) =>
      atAddress(address, `${bound.hostPort}->${bound.target}/${bound.protocol}`),
    ),
  );
  return [...new Set(texts)];
}

/** As the template names them; undefined stands for all of the machine. */
function addressesOf(
  { hostPort, target, protocol, address }: TaskStatus["hostPorts"][number],
  asked: TaskTemplate["hostPorts"],
): readonly (string | undefined)[] {
  const fitting = asked.filter(
    (port) =>
      port.target === target &&
      port.protocol === protocol &&
      (port.published ?? hostPort) === hostPort,
  );
  const addresses = fitting.map((port) => port.address);
  if (fitting.length === 0) return [undefined];
  if (fitting.every(({ published }) => published !== undefined)) return addresses;
  // The engine has chosen the port, so its number does not say which of these it is.
  if (addresses.includes(address)) return [address];
  return addresses.includes(undefined) ? [undefined] : addresses;
}
