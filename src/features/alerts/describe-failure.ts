import { formatBytes } from "../../lib/units.ts";
import { formatHook } from "../../model/reasons/failure.ts";
import { formatCheckResult } from "../../model/reasons/format-failure.ts";
import { redactFailure } from "../../model/reasons/redact.ts";
import type { FailureCode, FailureDetails, TaskFailure } from "../../model/reasons/schemas.ts";
import { isDatabase } from "../../model/spec/database.ts";
import { containersOf, type TaskTemplate } from "../../model/spec/index.ts";
import { podExitRemedy } from "../../model/spec/pods/run-once.ts";
import {
  commandAction,
  findPortOwnerAction,
  nodeCommandAction,
  type SuggestedAction,
} from "./actions.ts";
import type { AlertReason } from "./alert.ts";
import type { AlertContext } from "./context.ts";
import { byCount, toClause, toSentence } from "./grammar.ts";
import { lostReadPathRemedy, resetVolumeAction } from "./storage-alerts.ts";

/** The alert text for a task failure, usable for any number of tasks. */
export type FailureDescription = {
  readonly reason: AlertReason;
  /** Completes a sentence whose subject is, for example, `2 of 3 tasks`. */
  readonly predicate: (count: number) => string;
  /** Completes `a new task` in the past tense. Defaults to `predicate(1)`. */
  readonly pastPredicate?: string;
  /** Why the container did not start, if that is the failure. */
  readonly startError?: string;
  /** The check of a database's files has refused the version before it got a task. */
  readonly isRefused?: boolean;
  readonly remedy: string;
  readonly actions?: readonly SuggestedAction[];
};

export type FailureContext = Pick<AlertContext, "audience"> & {
  readonly template: TaskTemplate | undefined;
  readonly node: string;
  /** Whether the failure has occurred more than once. */
  readonly isRepeated: boolean;
};

/** Describes a task failure. All task text enters alerts here, so it is redacted here. */
export function describeFailureForAlert(
  reported: TaskFailure,
  context: FailureContext,
): FailureDescription {
  const failure = context.audience ? redactFailure(reported, context.audience) : reported;
  switch (failure.reason) {
    case "oom_killed":
      return describeOutOfMemory(context, failure.details);
    case "exited":
      return describeExit(context, failure);
    case "killed":
      return describeKill(context);
    case "paused":
      return describePause(context, failure.details);
    case "probe_failed":
    case "unhealthy":
    case "hook_failed":
      return describeUnhealthy(context, failure);
    case "not_listening":
      return describeNotListening(failure.details);
    case "image_unavailable":
      return {
        ...describeStartFailure(context, failure),
        ...describeMissingImage(failure.details),
      };
    default:
      return { ...describeStartFailure(context, failure), ...describeLostPath(failure.details) };
  }
}

function describeLostPath({ lostPath }: FailureDetails): Partial<FailureDescription> {
  if (lostPath === undefined) return {};
  return { remedy: toSentence(lostReadPathRemedy), actions: [resetVolumeAction(lostPath)] };
}

function describeOutOfMemory(
  { template, node, isRepeated }: FailureContext,
  { container: name }: FailureDetails,
): FailureDescription {
  const containerTemplate =
    template && containersOf(template).find((each) => each.name === name)?.template;
  const limit = (containerTemplate ?? template)?.limits.memoryBytes;
  const how =
    limit === undefined
      ? `because ${node} ran out of memory`
      : `for exceeding the memory limit of ${formatBytes(limit)}${containerSuffix(name)}`;
  return {
    reason: "out_of_memory",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps being", "keep being") : byCount(count, "was", "were")} killed ${how}`,
    remedy:
      limit === undefined
        ? `Set the memory of each service on that node in ${termsOf(template).resources}, and redeploy.`
        : `Raise ${termsOf(template).resources}.limits.memory and redeploy, or reduce the program's memory use.`,
  };
}

function describeUnhealthy({ template }: FailureContext, failure: TaskFailure): FailureDescription {
  const { reason, message, details } = failure;
  const what = reason === "hook_failed" ? `the ${formatHook(details)}` : "the health check";
  const result = toClause(
    reason === "probe_failed" ? message : (details.summary ?? formatCheckResult(failure)),
  );
  const rest = `${what}${containerSuffix(details.container)}${result && `: ${result}`}`;
  const mayRecover =
    reason === "probe_failed" && template && !template.sandbox && isDatabase(template);
  const recovery = mayRecover
    ? " A database may still be recovering, and is left running for that: read its logs first."
    : "";
  return {
    reason: "unhealthy",
    predicate: (count) => `${byCount(count, "fails", "fail")} ${rest}`,
    pastPredicate: `failed ${rest}`,
    remedy: `Fix the problem that ${what} reports, or change it in ${termsOf(template).file} and redeploy.${recovery}`,
  };
}

function describeExit(
  { isRepeated, template }: FailureContext,
  { details, output }: TaskFailure,
): FailureDescription {
  const { container: name, exitCode: code } = details;
  const printed = output === undefined ? "" : `, after printing "${output}"`;
  const runsOnce = code === 0 && template?.restart.condition === "any";
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps exiting", "keep exiting") : "exited"} with code ${code}${containerSuffix(name)}${printed}`,
    remedy: runsOnce
      ? termsOf(template).exitRemedy
      : `Fix ${output === undefined ? "the cause of the exit" : "the error in the program's output"}, and redeploy.`,
  };
}

function describeKill({ isRepeated, node }: FailureContext): FailureDescription {
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps being", "keep being") : byCount(count, "was", "were")} killed externally`,
    remedy: `Find what kills containers on ${node}, such as a script or another supervisor.`,
  };
}

function describePause(
  { node }: FailureContext,
  { engineName: name }: FailureDetails,
): FailureDescription {
  return {
    reason: "task_paused",
    predicate: (count) =>
      `${byCount(count, "was", "were")} paused externally on ${node}, and ${byCount(count, "gets", "get")} no requests`,
    remedy: `Unpause the container with the container engine on ${node}.`,
    actions: [nodeCommandAction(node, "Unpause", `sudo docker unpause ${name}`)],
  };
}

function describeNotListening(details: FailureDetails): FailureDescription {
  const ports = details.ports?.join(", ");
  const others = details.otherPorts?.join(", ");
  const instead = others === undefined ? ", or only on localhost" : `, but on ${others}`;
  return {
    reason: "not_listening",
    predicate: (count) => `${byCount(count, "does", "do")} not listen on port ${ports}${instead}`,
    pastPredicate: `did not listen on port ${ports}${instead}`,
    remedy:
      others === undefined
        ? `Make the program listen on 0.0.0.0, port ${ports}, or set its actual port in the Compose file.`
        : `Set port ${others} in the Compose file, and redeploy.`,
  };
}

function describeMissingImage({
  image,
  imageProblem,
  registry,
  remedy,
}: FailureDetails): Pick<FailureDescription, "reason" | "remedy" | "actions"> {
  const reason = "image_unavailable";
  const logIn = registry ? [commandAction("Log in", `skein registry login ${registry}`)] : [];
  switch (imageProblem) {
    case "rate_limited":
      return {
        reason,
        remedy:
          "Log in to the registry to raise its rate limit. Otherwise the node tries again within 30 minutes.",
        actions: logIn,
      };
    case "denied":
      return {
        reason,
        remedy:
          "Correct the image name or, if the image is private, add credentials for its registry.",
        actions: logIn,
      };
    case "not_pushed":
      return {
        reason,
        remedy: "Push the image from the host that has it, or rebuild it and redeploy.",
        actions: image ? [commandAction("Push", `skein image push ${image}`)] : [],
      };
    case "unreachable":
    case "timeout":
      return {
        reason,
        remedy:
          "Make the registry reachable from the nodes, or correct the image name and redeploy.",
      };
    case undefined:
      return {
        reason,
        remedy: toSentence(remedy ?? "correct the image name and redeploy"),
      };
  }
}

function describeStartFailure(
  { node, template }: FailureContext,
  { reason, message, details }: TaskFailure,
): FailureDescription {
  const ports = reason === "port_in_use" ? (details.ports ?? []) : [];
  const startError =
    ports.length > 0
      ? `port ${ports.join(", ")} is in use on ${node}`
      : toClause(details.summary ?? message);
  const needsNode = reason === "port_in_use" ? ports.length === 0 : details.isNodeSpecific;
  const where = needsNode ? ` on ${node}` : "";
  const remedies: Partial<Record<FailureCode, string>> = {
    command_not_found: `correct ${termsOf(template).command} in ${termsOf(template).file} or the image, and redeploy: the first item must be an executable`,
    no_space: `free disk space on ${node}`,
  };
  const remedy =
    remedies[reason] ??
    details.remedy ??
    `fix ${termsOf(template).file} and redeploy; if the node is at fault, fix ${node}`;
  return {
    reason: "start_failed",
    startError,
    isRefused: reason === "data_unusable",
    predicate: () => `cannot start${where}: ${startError}`,
    pastPredicate: `could not start${where}: ${startError}`,
    remedy: toSentence(remedy),
    actions: ports.map((port) => findPortOwnerAction(node, port)),
  };
}

const composeTerms = {
  file: "the Compose file",
  resources: "deploy.resources",
  command: "command or entrypoint",
  exitRemedy:
    'A container that exits is restarted: to run it only once, set restart: "no" and redeploy.',
};
const podTerms = {
  file: "the manifest",
  resources: "resources",
  command: "command or args",
  exitRemedy: podExitRemedy,
};

/** The words of the format in which the user wrote the template. */
export function termsOf(template: TaskTemplate | undefined): typeof composeTerms {
  return template?.sandbox ? podTerms : composeTerms;
}

function containerSuffix(name: string | undefined): string {
  return name === undefined ? "" : ` in container ${name}`;
}
