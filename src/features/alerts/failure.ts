import { formatBytes } from "../../lib/units.ts";
import { formatHook } from "../../model/reasons/failure.ts";
import { formatCheckResult } from "../../model/reasons/legacy/format.ts";
import { redactFailure } from "../../model/reasons/redact.ts";
import type { FailureCode, FailureDetails, TaskFailure } from "../../model/reasons/schemas.ts";
import { containersOf, type TaskTemplate } from "../../model/spec/index.ts";
import { type Action, findHolder, typed, typedOn } from "./actions.ts";
import type { Reason } from "./concern.ts";
import type { Scene } from "./scene.ts";
import { byCount, clause, sentence } from "./words.ts";

/** What is wrong with a task, in words that fit any number of them. */
export type Failure = {
  readonly reason: Reason;
  /** What follows `2 of 3 tasks`. */
  readonly predicate: (count: number) => string;
  /** What follows `a new task`, where that differs from `predicate(1)`. */
  readonly pastPredicate?: string;
  /** Why the container did not start, if that is the failure. */
  readonly startError?: string;
  readonly remedy: string;
  readonly actions?: readonly Action[];
};

/** What is known of a task besides its failure. */
export type TaskContext = Pick<Scene, "audience"> & {
  readonly template: TaskTemplate | undefined;
  readonly node: string;
  /** Whether it has happened more than once. */
  readonly isRepeated: boolean;
};

/** The only way by which a task's text enters an alert, so it redacts for the audience. */
export function describeFailure(reported: TaskFailure, context: TaskContext): Failure {
  const failure = context.audience ? redactFailure(reported, context.audience) : reported;
  switch (failure.reason) {
    case "oom_killed":
      return outOfMemory(context, failure.details);
    case "exited":
      return exited(context, failure);
    case "killed":
      return killed(context);
    case "paused":
      return paused(context, failure.details);
    case "probe_failed":
    case "unhealthy":
    case "hook_failed":
      return unhealthy(failure);
    case "not_listening":
      return notListening(failure.details);
    case "image_unavailable":
      return { ...notStarted(context, failure), ...noImage(failure.details) };
    default:
      return notStarted(context, failure);
  }
}

function outOfMemory(
  { template, node, isRepeated }: TaskContext,
  { container: name }: FailureDetails,
): Failure {
  const own = template && containersOf(template).find((each) => each.name === name)?.template;
  const limit = (own ?? template)?.limits.memoryBytes;
  const how =
    limit === undefined
      ? `because ${node} ran out of memory`
      : `for using more memory than the limit of ${formatBytes(limit)}${within(name)}`;
  return {
    reason: "out_of_memory",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps being", "keep being") : byCount(count, "was", "were")} killed ${how}`,
    remedy:
      limit === undefined
        ? "Say in deploy.resources how much memory each service there needs, and deploy again."
        : "Raise deploy.resources.limits.memory and deploy again, or have the program use less.",
  };
}

function unhealthy(failure: TaskFailure): Failure {
  const { reason, message, details } = failure;
  const what = reason === "hook_failed" ? `the ${formatHook(details)}` : "the health check";
  const found = clause(
    reason === "probe_failed" ? message : (details.summary ?? formatCheckResult(failure)),
  );
  const rest = `${what}${within(details.container)}${found && `: ${found}`}`;
  return {
    reason: "unhealthy",
    predicate: (count) => `${byCount(count, "fails", "fail")} ${rest}`,
    pastPredicate: `failed ${rest}`,
    remedy: `Mend what ${what} finds, or change it in the service's file and deploy again.`,
  };
}

function exited({ isRepeated, template }: TaskContext, { details, output }: TaskFailure): Failure {
  const { container: name, exitCode: code } = details;
  const printed = output === undefined ? "" : `, after printing "${output}"`;
  const runsOnce = code === 0 && template?.restart.condition === "any";
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps ending", "keep ending") : "ended"} with exit code ${code}${within(name)}${printed}`,
    remedy: runsOnce
      ? 'What ends is started again: if it is meant to run once, write restart: "no" and deploy again.'
      : `Mend what ${output === undefined ? "makes the program end" : "the program's output tells of"}, and deploy again.`,
  };
}

function killed({ isRepeated, node }: TaskContext): Failure {
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps being", "keep being") : byCount(count, "was", "were")} killed from outside`,
    remedy: `Find what ends containers on ${node}, such as a person's script or another supervisor.`,
  };
}

function paused({ node }: TaskContext, { engineName: name }: FailureDetails): Failure {
  return {
    reason: "task_paused",
    predicate: (count) =>
      `${byCount(count, "was", "were")} paused by somebody on ${node}, and ${byCount(count, "gets", "get")} no requests`,
    remedy: `Let the container go on with the engine's own tools, on ${node}.`,
    actions: [typedOn(node, "Unpause", `sudo docker unpause ${name}`)],
  };
}

function notListening(details: FailureDetails): Failure {
  const ports = details.ports?.join(", ");
  const others = details.otherPorts?.join(", ");
  const instead = others === undefined ? ", or only on localhost" : `, but on ${others}`;
  return {
    reason: "not_listening",
    predicate: (count) => `${byCount(count, "does", "do")} not listen on port ${ports}${instead}`,
    pastPredicate: `did not listen on port ${ports}${instead}`,
    remedy:
      others === undefined
        ? `Have the program listen on 0.0.0.0 at port ${ports}, or name its real port in the service's file.`
        : `Name port ${others} in the service's file, and deploy again.`,
  };
}

function noImage({
  image,
  imageProblem,
  registry,
  remedy,
}: FailureDetails): Pick<Failure, "reason" | "remedy" | "actions"> {
  const reason = "image_unavailable";
  switch (imageProblem) {
    case "denied":
      return {
        reason,
        remedy:
          "Correct the image's name, or, if it is private, give the cluster a login for its registry.",
        actions: registry ? [typed("Log in", `skein registry login ${registry}`)] : [],
      };
    case "not_pushed":
      return {
        reason,
        remedy: "Push the image from the machine that has it, or build it anew and deploy again.",
        actions: image ? [typed("Push", `skein image push ${image}`)] : [],
      };
    case "unreachable":
    case "timeout":
      return {
        reason,
        remedy:
          "Let the machines reach its registry, or correct the image's name and deploy again.",
      };
    case undefined:
      return {
        reason,
        remedy: sentence(remedy ?? "correct the image's name and deploy again"),
      };
  }
}

function notStarted({ node }: TaskContext, { reason, message, details }: TaskFailure): Failure {
  const ports = reason === "port_in_use" ? (details.ports ?? []) : [];
  const startError =
    ports.length > 0
      ? `the port ${ports.join(", ")} of ${node} is taken`
      : clause(details.summary ?? message);
  const needsNode = reason === "port_in_use" ? ports.length === 0 : details.isNodeSpecific;
  const where = needsNode ? ` on ${node}` : "";
  const remedies: Partial<Record<FailureCode, string>> = {
    command_not_found:
      "correct command or entrypoint in the service's file, or the image, and deploy again: the first item has to be a program that can be run",
    no_space: `free space on ${node}`,
  };
  const remedy =
    remedies[reason] ??
    details.remedy ??
    `mend that in the service's file and deploy again; if the machine is at fault, mend ${node}`;
  return {
    reason: "start_failed",
    startError,
    predicate: () => `cannot start${where}: ${startError}`,
    pastPredicate: `could not start${where}: ${startError}`,
    remedy: sentence(remedy),
    actions: ports.map((port) => findHolder(node, port)),
  };
}

function within(name: string | undefined): string {
  return name === undefined ? "" : ` in the container ${name}`;
}
