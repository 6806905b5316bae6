import type { NodeReport, TaskStatus } from "../cluster/index.ts";
import { atAddress, isHttpPort, type TaskTemplate } from "../spec/index.ts";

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
  const texts = [...shared, ...(status?.hostPorts ?? [])].flatMap(
    ({ hostPort, target, protocol }) => {
      const text = `${hostPort}->${target}/${protocol}`;
      const fitting = asked.filter(
        (port) =>
          port.target === target &&
          port.protocol === protocol &&
          (port.published ?? hostPort) === hostPort,
      );
      return fitting.length === 0 ? text : fitting.map(({ address }) => atAddress(address, text));
    },
  );
  return [...new Set(texts)];
}
