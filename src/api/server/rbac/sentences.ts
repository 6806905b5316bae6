import { mask } from "../../../model/reasons/mask.ts";
import type { Scope } from "./scope.ts";

/** Explanations are written once for all readers: what one of them may not know is taken out here. */

/** What people wrote or programs printed, which is passed on as it stands or not at all. */
const verbatim = new Set(["spec", "template", "mount", "keys", "text", "data", "labels"]);

/** `shop/web` or `shop/web.2`, where it is no part of a path or of an image's name. */
const serviceKeys = /(?<![\w./:@-])([a-z0-9][\w-]*)\/[\w.-]*\w(?![\w/@-]|:\w)/g;

/**
 * Where the agent quotes a command, or what a probe or a hook has printed: also as a clause of what
 * needs a person. The group stays.
 */
const quotations: readonly RegExp[] = [
  /((?:The command|The (?:health )?check of the image) ended with exit code -?\d+[.;] ).+/is,
  /(It ended with status -?\d+[.;] It printed last: ).+/is,
  /(\bhook \d+ \()[^)]*/g,
  // The engine may repeat the command, and a sentence may be cut off within it.
  /(\bexec: )".*?(?=: (?:executable file not found|no such file|permission denied)|$)/gs,
  /(\bThe command ).*(?= is not an executable)/gis,
  // The same, where it was cut off before its verb.
  /((?:^|: )The command )(?!ended |\S+ is missing|.* is not an executable).+/is,
  /(\bGET [^\s?]*\?)\S+/g,
];

export function withoutQuotations(sentence: string): string {
  return quotations.reduce((rest, quotation) => rest.replace(quotation, `$1${mask}`), sentence);
}

export function sentenceFor(scope: Scope, sentence: string): string {
  const told = scope.seesValues ? sentence : withoutQuotations(sentence);
  if (scope.isWholeCluster) return told;
  return told.replace(serviceKeys, (key, namespace: string) =>
    scope.has(namespace) || !scope.knownNamespaces.has(namespace) ? key : "(another namespace)",
  );
}

/** Of every text with a space in it, wherever it stands: names and ids have none. */
export function withSentencesFor<Answer>(scope: Scope, answer: Answer): Answer {
  if (scope.isWholeCluster && scope.seesValues) return answer;
  const walk = (value: unknown): unknown => {
    if (typeof value === "string") return value.includes(" ") ? sentenceFor(scope, value) : value;
    if (Array.isArray(value)) return value.map(walk);
    if (typeof value !== "object" || value === null) return value;
    // A service as it is stored, as in an export.
    if ("template" in value) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, part]) => [key, verbatim.has(key) ? part : walk(part)]),
    );
  };
  return walk(answer) as Answer;
}
