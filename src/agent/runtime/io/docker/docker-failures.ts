// Translates Docker's errors from starting a container into coded errors with remedies.

import { formatRequestedPorts, redactMountPasswords } from "../../../../model/spec/index.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";
import { engineStatusOf, extractEngineMessage } from "./docker-engine.ts";
import { imageNotFoundError } from "./images/docker-images.ts";

/**
 * Hints, selected by the kernel error that ends the message. They are prepended, because long
 * messages are truncated.
 */
const mountRemedies: readonly (readonly [RegExp, string])[] = [
  [/no such device$/, "this node's kernel does not support a volume's `type`; load its module: "],
  [/protocol not supported$/, "the file server does not support the version in `driver_opts`: "],
  [/permission denied$/, "the file server rejects this node or the credentials in `driver_opts`: "],
  [/(?:refused|timed out|no route to host|is down)$/, "the file server is not responding: "],
  [/no such file or directory$/, "a volume's `device` does not exist; create it first: "],
];

/** Derives the error code that the agent acts on from the engine's HTTP status and message. */
export function translateRunError({ template, name }: ContainerRequest, error: unknown): unknown {
  const status = engineStatusOf(error);
  if (status === undefined) return error;
  const reason = template.mounts.reduce(
    (text, { driver }) => redactMountPasswords(text, driver?.options ?? {}),
    extractEngineMessage(error),
  );
  if (reason !== extractEngineMessage(error) || reason.includes("failed to mount local volume")) {
    // Omit the cause, which may contain a password.
    const remedy = mountRemedies.find(([end]) => end.test(reason))?.[1] ?? "";
    return new RuntimeError(
      "invalid_request",
      `The container ${name} cannot be started: ${remedy}${reason}`,
      { details: { summary: `${remedy}${reason}`, isNodeSpecific: true } },
    );
  }
  if (isContainerdUnavailable(reason)) {
    const message = `The container engine cannot reach its runtime: ${reason}`;
    return new RuntimeError("engine_unreachable", message, { cause: error });
  }
  if (isImageMissing(error)) {
    return imageNotFoundError(template.image, "it has not been pulled", error);
  }
  if (/port is already allocated|all ports are allocated|address already in use/i.test(reason)) {
    // The first address is the host's. Docker 28 appends the container's.
    const port = /(?:\d+\.\d+\.\d+\.\d+|\]|\s(?:::)?):(\d+)\b/.exec(reason)?.[1];
    const requested = template.hostPorts.map(formatRequestedPorts).join(", ");
    const summary = `The port ${port ?? requested} of this machine is taken`;
    const remedy = "free it, or publish another port";
    const ports = port === undefined ? [] : [Number(port)];
    return new RuntimeError(
      "port_in_use",
      `${summary}, so the container ${name} cannot start: ${remedy}.`,
      { cause: error, reason: "port_in_use", details: { ports, summary, remedy } },
    );
  }
  const isInvalidRequest =
    status < 500 ||
    /OCI runtime|executable file not found|no such file|network .* not found|mount/i.test(reason);
  const code = isInvalidRequest ? "invalid_request" : "engine_failed";
  const command = /exec: ".*?(?=(?:: unknown\.?)?$)/s.exec(reason)?.[0];
  return new RuntimeError(code, `The container ${name} cannot be started: ${reason}`, {
    cause: error,
    reason: command === undefined ? "start_failed" : "command_not_found",
    details: { summary: command ?? reason },
  });
}

/** Whether the engine cannot reach containerd, which is being upgraded or has shut down first. */
function isContainerdUnavailable(reason: string): boolean {
  return /containerd\.sock|transport is closing|code = Unavailable|shutting down|ttrpc: closed|context canceled/i.test(
    reason,
  );
}

/** Whether creating a container failed because its image is missing. */
export function isImageMissing(error: unknown): boolean {
  return (
    engineStatusOf(error) !== undefined &&
    /no such image|image not known/i.test(extractEngineMessage(error))
  );
}
