// Derives the code of a failure from its sentence, for event journals of 0.1 and 0.2 and for records
// from below cluster version 9. The patterns in this folder describe stored text, so they stay as
// they are when a message is reworded.

import type { FailureCode, TaskFailure } from "../schemas.ts";
import { splitSentences } from "../sentences.ts";

type Groups = Readonly<Record<string, string | undefined>>;
type Parsed = Omit<TaskFailure, "message">;
type Rule = readonly [RegExp, (groups: Groups, message: string) => Parsed];

const containerPrefix = "^The container(?: (?<container>[\\w.-]+))?";
const exitCodePart = "(?: \\(exit code (?<code>-?\\d+)\\))";
const outputSuffix = '.*?(?: It printed last: "(?<output>.*?)(?:"\\.)?)?$';

const rules: readonly Rule[] = [
  containerExitRule(
    "oom_killed",
    `was killed because it used more memory than its limit${exitCodePart}?${outputSuffix}`,
  ),
  containerExitRule("exited", `exited${exitCodePart}${outputSuffix}`),
  containerExitRule("killed", `was (?:killed|removed) from outside${exitCodePart}?`),
  containerExitRule(
    "interrupted",
    `ended with the container engine or the machine${exitCodePart}?`,
  ),
  [
    new RegExp(`${containerPrefix} (?:is unhealthy|was stopped): (?<rest>.*)`, "s"),
    parseUnhealthyStop,
  ],
  [/^The pod ran longer than /, () => ({ reason: "deadline_exceeded", details: {} })],
  containerExitRule("config_unavailable", "waits for its configuration"),
  containerExitRule("runs_as_root", "must not run as root"),
  [/^Stopped here: /, () => ({ reason: "fenced", details: {} })],
  [
    /^paused by somebody.*: docker unpause (?<engineName>[\w.-]+)$/,
    ({ engineName }) => ({ reason: "paused", details: { engineName } }),
  ],
  [
    /^(?:Its|The) (?<hook>post_start|pre_stop) hook (?<number>\d+) \((?<program>.*?)\) (?:runs\.|failed(?:, and the stop goes on)?: (?<summary>.*))/s,
    parseHookState,
  ],
  [
    /^The (?:command|(?:health )?check of the image) ended with exit code (?<code>-?\d+)\. ?(?<output>.*)/s,
    ({ code, output }) => ({
      reason: "probe_failed",
      details: { exitCode: Number(code) },
      ...(output && { output }),
    }),
  ],
  [
    /^GET .* answered with status (?<status>\d+)\./,
    ({ status }) => ({ reason: "probe_failed", details: { httpStatus: Number(status) } }),
  ],
  [
    /^It does not listen yet on port (?<ports>[\d, ]+), or.*?(?:on port (?<others>[\d, ]+):|$)/,
    ({ ports, others }) => ({
      reason: "not_listening",
      details: { ports: parseNumbers(ports), ...(others && { otherPorts: parseNumbers(others) }) },
    }),
  ],
  [
    /^It does not listen yet on port (?<ports>[\d or]+), as the task before/,
    ({ ports }) => ({ reason: "awaiting_ports", details: { ports: parseNumbers(ports) } }),
  ],
  [
    /^The image \S+ |^No machine that answers has this build|^The process runtime has no container images/,
    parseMissingImage,
  ],
  [
    /(?:^|cannot be started: (?:.*?: )??)(?<summary>(?:exec: "|The command (?!\S+ is missing)).*?)(?:: unknown\.?)?$/s,
    ({ summary }) => ({ reason: "command_not_found", details: { summary } }),
  ],
];

/** Parses the message of a task status. A sentence that matches no rule is `unknown`. */
export function parseLegacyFailure(message: string): TaskFailure {
  for (const [pattern, parse] of rules) {
    const match = pattern.exec(message);
    if (match !== null) return markNodeSpecific({ ...parse(match.groups ?? {}, message), message });
  }
  return markNodeSpecific({ ...parseStartFailure(message), message });
}

const startFailures: readonly FailureCode[] = [
  "image_unavailable",
  "command_not_found",
  "start_failed",
  "unknown",
];

function markNodeSpecific(failure: TaskFailure): TaskFailure {
  const { reason, message, details } = failure;
  const isNodeSpecific =
    startFailures.includes(reason) && /\bthis (?:machine|node)\b/i.test(details.summary ?? message);
  return isNodeSpecific ? { ...failure, details: { ...details, isNodeSpecific } } : failure;
}

/** Parses the message of an unhealthy container: it comes from a hook, or else from a probe. */
export function parseLegacyHealth(message: string): TaskFailure {
  const failure = parseLegacyFailure(message);
  const isKnown = failure.reason === "hook_failed" || failure.reason === "probe_failed";
  return isKnown ? failure : { reason: "probe_failed", message, details: {} };
}

function containerExitRule(reason: FailureCode, pattern: string): Rule {
  return [
    new RegExp(`${containerPrefix} ${pattern}`, "s"),
    ({ container, code, output }) => ({
      reason,
      details: { ...(container && { container }), ...(code && { exitCode: Number(code) }) },
      ...(output && { output }),
    }),
  ];
}

function parseUnhealthyStop({ container, rest = "" }: Groups): Parsed {
  const failure = parseLegacyHealth(rest);
  return {
    ...failure,
    reason: failure.reason === "hook_failed" ? "hook_failed" : "unhealthy",
    details: { summary: rest, ...failure.details, ...(container && { container }) },
  };
}

function parseHookState({ hook, number, program, summary }: Groups): Parsed {
  const details = { hook, hookNumber: Number(number), program };
  if (summary === undefined) return { reason: "hook_running", details };
  const [, code, output] =
    /^It ended with status (-?\d+)\.(?: It printed last: "(.*)")?/s.exec(summary) ?? [];
  return {
    reason: "hook_failed",
    details: { ...details, summary, ...(code && { exitCode: Number(code) }) },
    ...(output && { output }),
  };
}

function parseMissingImage(_: Groups, message: string): Parsed {
  const [first = "", ...others] = splitSentences(message);
  const [cause = "", remedy = others.at(-1)] = first.split(/: (?=give )/);
  const summary = cause
    .replace(/(?<=(?:^The image |images, and )[^\s@]+)@\S+/, "")
    .replace(" is not on this machine and cannot", " cannot");
  const image =
    /^(?:The image|.*? this build of|.*? images, and) ([\w./:-]+)(?= is | cannot | did not |$)/.exec(
      summary,
    )?.[1];
  const registry = /: skein registry login ([\w.:[\]-]+)$/.exec(message)?.[1];
  const imageProblem = imageProblems.find(([pattern]) => pattern.test(message))?.[1];
  const advice = imageProblem ? { imageProblem } : remedy && { remedy };
  return {
    reason: "image_unavailable",
    details: { summary, ...(image && { image }), ...(registry && { registry }), ...advice },
  };
}

const imageProblems = [
  [/pulled: the rate limit of /, "rate_limited"],
  [/: skein registry login /, "denied"],
  [/: skein image push /, "not_pushed"],
  [/pulled: .*(?:in time|timeout|timed out)/i, "timeout"],
  [/dial tcp/, "unreachable"],
] as const;

function parseStartFailure(message: string): Parsed {
  const text = message.replace(/^The container(?: \S+)? cannot be started: /, "");
  const [first = "", ...others] = text.includes('"') ? [text] : splitSentences(text);
  // The remedy is in the last sentence, or follows a colon.
  const [cause = "", remedy = others.at(-1)] = first.split(/: (?=(?:free|leave|name|give|make) )/);
  const summary = [cause, ...others.slice(0, -1)]
    .join(". ")
    .replace(/, so the container \S+ cannot start/, "")
    .replace(/ of the container \S+/, "");
  const details = { ...(summary !== message && { summary }), ...(remedy && { remedy }) };
  const taken = /^The port (?:(\d+)(?:\/\w+)?|.*?) of this machine is taken/.exec(text);
  if (taken !== null)
    return { reason: "port_in_use", details: { ...details, ports: parseNumbers(taken[1]) } };
  if (/no space left on device/i.test(text)) return { reason: "no_space", details };
  return { reason: text === message ? "unknown" : "start_failed", details };
}

function parseNumbers(text = ""): number[] {
  return text.match(/\d+/g)?.map(Number) ?? [];
}
