import { formatBytes } from "../../lib/units.ts";
import { containersOf, type TaskTemplate, withoutPin } from "../../model/spec/index.ts";
import { type Action, findHolder, typed, typedOn } from "./actions.ts";
import type { Reason } from "./concern.ts";
import { byCount, clause, naming, sentence, sentencesOf } from "./words.ts";

/** What is wrong with a task, in words that fit any number of them. */
export type Failure = {
  readonly reason: Reason;
  /** What follows `2 of 3 tasks`. */
  readonly predicate: (count: number) => string;
  readonly remedy: string;
  readonly actions?: readonly Action[];
};

/** What a node has said of a task, and what else is known of it. */
type Said = {
  readonly message: string;
  readonly template: TaskTemplate | undefined;
  readonly node: string;
  /** Whether it has happened more than once. */
  readonly isRepeated: boolean;
};

/**
 * Reads a node's words on a task. Nodes of every version send sentences and no codes; one that is
 * not known here is passed on as it is.
 */
export function failureOf(said: Said): Failure {
  for (const [pattern, read] of readers) {
    const found = pattern.exec(said.message);
    if (found !== null) return read(said, found.groups ?? {});
  }
  return notStarted(said);
}

/** Whether it tells of an end that was the engine's, the machine's or the network's. */
export function isInterruption(message: string): boolean {
  return /^The container(?: \S+)? ended with the container engine|^Stopped here: /.test(message);
}

type Groups = Readonly<Record<string, string | undefined>>;
const container = "^The container(?: (?<name>\\S+))?";

const readers: readonly (readonly [RegExp, (said: Said, groups: Groups) => Failure])[] = [
  [new RegExp(`${container} was killed because it used more memory`), outOfMemory],
  [new RegExp(`${container} (?:is unhealthy|was stopped): (?<words>.*)`, "s"), unhealthy],
  [
    new RegExp(
      `${container} exited \\(exit code (?<code>-?\\d+)\\).*?(?: It printed last: "(?<output>.*?)(?:"\\.)?)?$`,
      "s",
    ),
    exited,
  ],
  [new RegExp(`${container} was (?:killed|removed) from outside`), killed],
  [/^paused by somebody.*: docker unpause (?<name>\S+)$/, paused],
  [
    /^It does not listen yet on port (?<ports>[\d, ]+), or.*?(?:on port (?<others>[\d, ]+):|$)/,
    notListening,
  ],
  [/^The image \S+ |^No machine that answers has this build|has no container images/, noImage],
  [
    /(?:^|cannot be started: (?:.*?: )??)(?<words>(?:exec: "|The command (?!ended |\S+ is missing)).*)/s,
    noProgram,
  ],
];

function outOfMemory({ template, node, isRepeated }: Said, { name }: Groups): Failure {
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

export function unhealthy(_: unknown, { name, words = "" }: Groups): Failure {
  const hook = /^Its (?<hook>.*?) failed: (?<rest>.*)/s.exec(words)?.groups;
  const what = hook === undefined ? "the health check" : `the ${hook["hook"]}`;
  const found = clause(hook?.["rest"] ?? words);
  return {
    reason: "unhealthy",
    predicate: (count) =>
      `${byCount(count, "fails", "fail")} ${what}${within(name)}${found && `: ${found}`}`,
    remedy: `Mend what ${what} finds, or change it in the service's file and deploy again.`,
  };
}

function exited({ isRepeated, template }: Said, { name, code, output }: Groups): Failure {
  const printed = output === undefined ? "" : `, after printing "${output}"`;
  const runsOnce = code === "0" && template?.restart.condition === "any";
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps ending", "keep ending") : "ended"} with exit code ${code}${within(name)}${printed}`,
    remedy: runsOnce
      ? 'What ends is started again: if it is meant to run once, write restart: "no" and deploy again.'
      : `Mend what ${output === undefined ? "makes the program end" : "the program's output tells of"}, and deploy again.`,
  };
}

function killed({ isRepeated, node }: Said): Failure {
  return {
    reason: "crash_loop",
    predicate: (count) =>
      `${isRepeated ? byCount(count, "keeps being", "keep being") : byCount(count, "was", "were")} killed from outside`,
    remedy: `Find what ends containers on ${node}, such as a person's script or another supervisor.`,
  };
}

function paused({ node }: Said, { name }: Groups): Failure {
  return {
    reason: "task_paused",
    predicate: (count) =>
      `${byCount(count, "was", "were")} paused by somebody on ${node}, and ${byCount(count, "gets", "get")} no requests`,
    remedy: `Let the container go on with the engine's own tools, on ${node}.`,
    actions: [typedOn(node, "Unpause", `sudo docker unpause ${name}`)],
  };
}

function notListening(_: Said, { ports, others }: Groups): Failure {
  const instead = others === undefined ? ", or only on localhost" : `, but on ${others}`;
  return {
    reason: "not_listening",
    predicate: (count) => `${byCount(count, "does", "do")} not listen on port ${ports}${instead}`,
    remedy:
      others === undefined
        ? `Have the program listen on 0.0.0.0 at port ${ports}, or name its real port in the service's file.`
        : `Name port ${others} in the service's file, and deploy again.`,
  };
}

export function noImage({ message, node }: Pick<Said, "message" | "node">): Failure {
  const [first = "", ...others] = sentencesOf(message);
  const command = /: (skein (?:registry login|image push) [^\s;]+)/.exec(others.join(" "))?.[1];
  const isLogin = command?.includes("login") === true;
  const [what = "", advice] = first.split(/: (?=give )/);
  const cause = clause(what)
    .replace(/(?<=^the image |images, and )\S+/, withoutPin)
    .replace(" is not on this machine and cannot", " cannot");
  const usual = /dial tcp|timeout/i.test(message)
    ? "let the machines reach its registry, or correct the image's name and deploy again"
    : "correct the image's name and deploy again";
  const remedy = isLogin
    ? "Correct the image's name, or, if it is private, give the cluster a login for its registry."
    : command !== undefined
      ? "Push the image from the machine that has it, or build it anew and deploy again."
      : sentence(advice ?? others.at(-1) ?? usual);
  return {
    reason: "image_unavailable",
    predicate: () => `cannot start: ${naming(node, cause)}`,
    remedy: naming(node, remedy),
    actions: command === undefined ? [] : [typed(isLogin ? "Log in" : "Push", command)],
  };
}

/** What quotes a command stays in one piece, so that it can be hidden from who may not see it. */
function noProgram({ node }: Said, { words = "" }: Groups): Failure {
  return {
    reason: "start_failed",
    predicate: () => `cannot start: ${naming(node, clause(words.replace(/: unknown\.?$/, "")))}`,
    remedy:
      "Correct command or entrypoint in the service's file, or the image, and deploy again: the first item has to be a program that can be run.",
  };
}

function notStarted({ message, node }: Said): Failure {
  const text = message.replace(/^The container \S+ cannot be started: /, "");
  const [first = "", ...others] = text.includes('"') ? [text] : sentencesOf(text);
  // Most say what helps: in their last sentence, or behind their last colon.
  const [what = "", advice] = first.split(/: (?=(?:free|leave|name|give|make) )/);
  const isFull = /no space left on device/i.test(text);
  const remedy = isFull ? `free space on ${node}` : (advice ?? others.at(-1));
  const cause = clause([what, ...others.slice(0, -1)].join(". "))
    .replace(/, so the container \S+ cannot start/, "")
    .replace(/ of the container \S+/, "");
  const port = /^The port (\d+)(?:\/\w+)? of this machine is taken/.exec(text)?.[1];
  return {
    reason: "start_failed",
    ...(port !== undefined && { actions: [findHolder(node, Number(port))] }),
    predicate: () => `cannot start: ${naming(node, cause)}`,
    remedy: naming(
      node,
      sentence(
        remedy ??
          `mend that in the service's file and deploy again; if the machine is at fault, mend ${node}`,
      ),
    ),
  };
}

function within(name: string | undefined): string {
  return name === undefined ? "" : ` in the container ${name}`;
}
