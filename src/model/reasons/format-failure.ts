import { formatHook } from "./failure.ts";
import { mask } from "./mask.ts";
import type { TaskFailure } from "./schemas.ts";

/** Formats a failure from its fields alone. Text whose field is missing is shown as hidden. */
export function formatFailure({ reason, details, output }: Omit<TaskFailure, "message">): string {
  const { container, engineName: name, exitCode, summary = mask, ports = [], otherPorts } = details;
  const subject = container === undefined ? "The container" : `The container ${container}`;
  const code = exitCode === undefined ? "" : ` (exit code ${exitCode})`;
  const printed =
    output === undefined ? "" : ` It printed last: ${output === mask ? mask : `"${output}".`}`;
  const hook = `Its ${formatHook(details)}`;
  switch (reason) {
    case "exited":
      return `${subject} exited${code}.${printed}`;
    case "oom_killed":
      return `${subject} was killed because it used more memory than its limit${code}.${printed}`;
    case "killed":
      return `${subject} was ${code ? "killed" : "removed"} from outside${code}.`;
    case "interrupted":
      return `${subject} ended with the container engine or the machine${code}.`;
    case "fenced":
      return "Stopped here: this node had lost the majority of the voters, so that another one could run it.";
    case "awaiting_dependency":
      return `It waits for ${details.dependency ?? "a dependency"}.`;
    case "paused":
      return `paused by somebody, and left alone; it serves again after: docker unpause ${name}`;
    case "probe_failed":
      return formatCheckResult({ details, output });
    case "unhealthy":
      return `${subject} is unhealthy: ${formatCheckResult({ details, output })}`;
    case "hook_running":
      return `${hook} runs.`;
    case "hook_failed":
      return `${hook} failed: ${formatCheckResult({ details, output })}`;
    case "not_listening": {
      const others =
        otherPorts &&
        ` It listens on port ${otherPorts.join(", ")}: if that is meant, name it in the Compose file.`;
      return `It does not listen yet on port ${ports.join(", ")}, or only on its own localhost.${others ?? ""}`;
    }
    case "awaiting_ports":
      return `It does not listen yet on port ${ports.join(" or ")}, as the task before it does.`;
    case "image_unavailable":
      return `The image ${details.image ?? "of the task"} cannot be pulled: ${summary}`;
    case "command_not_found":
      return `The command ${mask} is not an executable file.`;
    case "config_unavailable":
      return `${subject} waits for its configuration: ${summary}`;
    case "runs_as_root":
      return `${subject} must not run as root, but its user may be root.`;
    case "deadline_exceeded":
      return "The pod ran longer than its activeDeadlineSeconds.";
    case "port_in_use":
      return `The port ${ports.join(", ") || mask} of this machine is taken.`;
    case "no_space":
      return `${subject} cannot be started: no space left on device`;
    case "data_unusable":
      return `The new version cannot use the files of the database: ${summary}`;
    case "start_failed":
      if (details.lostPath !== undefined) return `The data in ${details.lostPath} has disappeared.`;
      return `${subject} cannot be started: ${summary}`;
    case "unknown":
      return summary;
  }
}

/** Formats the result of a probe or a hook. */
export function formatCheckResult({
  details,
  output,
}: Pick<TaskFailure, "details" | "output">): string {
  const { exitCode, httpStatus, summary = mask } = details;
  if (httpStatus !== undefined) return `GET ${mask} answered with status ${httpStatus}.`;
  if (exitCode === undefined) return summary;
  return `The command ended with exit code ${exitCode}. ${output ?? ""}`.trimEnd();
}
