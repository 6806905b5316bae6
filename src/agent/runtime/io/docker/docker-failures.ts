import { askedText, withoutPasswords } from "../../../../model/spec/index.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";
import { engineReasonOf, engineStatusOf } from "./docker-engine.ts";
import { notFound } from "./images/docker-images.ts";

/** By the kernel's words at the end. They go first, as long messages are cut. */
const mountRemedies: readonly (readonly [RegExp, string])[] = [
  [/no such device$/, "this machine's kernel lacks the `type` of a volume; load its module: "],
  [/protocol not supported$/, "a file server does not speak the version in `driver_opts`: "],
  [/permission denied$/, "a file server refuses this machine, or the login in `driver_opts`: "],
  [/(?:refused|timed out|no route to host|is down)$/, "a file server does not answer: "],
  [/no such file or directory$/, "the `device` of a volume does not exist; make it first: "],
];

/** Finds the code that the agent decides by; the engine only has status codes and prose. */
export function explainRunFailure({ template, name }: ContainerRequest, error: unknown): unknown {
  const status = engineStatusOf(error);
  if (status === undefined) return error;
  const reason = template.mounts.reduce(
    (text, { driver }) => withoutPasswords(text, driver?.options ?? {}),
    engineReasonOf(error),
  );
  if (reason !== engineReasonOf(error) || reason.includes("failed to mount local volume")) {
    // Without its cause, which may hold a password.
    const remedy = mountRemedies.find(([end]) => end.test(reason))?.[1] ?? "";
    return new RuntimeError(
      "invalid_request",
      `The container ${name} cannot be started: ${remedy}${reason}`,
      { details: { summary: `${remedy}${reason}`, isNodeSpecific: true } },
    );
  }
  if (isOfEngineItself(reason)) {
    const message = `The container engine has lost a part of itself: ${reason}`;
    return new RuntimeError("engine_unreachable", message, { cause: error });
  }
  if (isImageMissing(error)) {
    return notFound(template.image, "it has not been pulled", error);
  }
  if (/port is already allocated|all ports are allocated|address already in use/i.test(reason)) {
    // The first address is the machine's; Docker 28 names the container's after it.
    const port = /(?:\d+\.\d+\.\d+\.\d+|\]|\s(?:::)?):(\d+)\b/.exec(reason)?.[1];
    const wanted = template.hostPorts.map(askedText).join(", ");
    const summary = `The port ${port ?? wanted} of this machine is taken`;
    const remedy = "free it, or publish another";
    const ports = port === undefined ? [] : [Number(port)];
    return new RuntimeError(
      "port_in_use",
      `${summary}, so the container ${name} cannot start: ${remedy}.`,
      { cause: error, reason: "port_in_use", details: { ports, summary, remedy } },
    );
  }
  const isOfTheRequest =
    status < 500 ||
    /OCI runtime|executable file not found|no such file|network .* not found|mount/i.test(reason);
  const code = isOfTheRequest ? "invalid_request" : "engine_failed";
  const command = /exec: ".*?(?=(?:: unknown\.?)?$)/s.exec(reason)?.[0];
  return new RuntimeError(code, `The container ${name} cannot be started: ${reason}`, {
    cause: error,
    reason: command === undefined ? "start_failed" : "command_not_found",
    details: { summary: command ?? reason },
  });
}

/** Whether it cannot reach what it runs containers with: that is upgraded, or ends before it. */
function isOfEngineItself(reason: string): boolean {
  return /containerd\.sock|transport is closing|code = Unavailable|shutting down|ttrpc: closed|context canceled/i.test(
    reason,
  );
}

/** Whether the engine does not have the image of a container that it was to create. */
export function isImageMissing(error: unknown): boolean {
  return engineStatusOf(error) !== undefined && /no such image/i.test(engineReasonOf(error));
}
