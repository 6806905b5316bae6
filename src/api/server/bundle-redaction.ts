// Redacts the documents, logs and settings in a support bundle.

import { mask } from "../../model/reasons/mask.ts";
import { maskLoggedQuotations } from "../../model/reasons/mask-quotations.ts";
import { redactFailure } from "../../model/reasons/redact.ts";
import { failureSchema } from "../../model/reasons/schemas.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { maskSecretsInText, maskSecretVariable } from "../views/secret-heuristics.ts";
import { maskSpecValues } from "./rbac/mask-spec.ts";

export { maskSpecValues, maskValues } from "./rbac/mask-spec.ts";

const tokenPattern = /\bskein1_[\w-]+/g;

/** Match a whole value in a sentence, and a long value embedded in a word such as a URL. */
const wordPatterns = [/[^\s"'=,;()]{5,}[^\s"'=,;().:]/g, /\w{12,}/g];

/** Match a lower-case word of a command where it is a value, and so may be a password. */
const valuePatterns = [
  // After a flag, `=` or `:`, or in quotes.
  /(?<=(?:^|\s)--?[\w-]+\s+|[=:"'])[a-z]{6,}\b/g,
  /(?<=(?:pass|pwd|secret|token|key|auth|bearer|identified by|echo)\w*\s+)[a-z]{6,}\b/gi,
  // Too long for an ordinary word.
  /\b[a-z]{14,}\b/g,
];

/**
 * Creates a function that redacts a document for readers outside the cluster. It masks container
 * output, text that looks like a secret, and the sensitive values of service specs wherever they
 * occur.
 */
export function createRedactor(state: ClusterState): (document: unknown) => unknown {
  const sensitiveWords = collectSensitiveWords(state);
  const redactText = (text: string) => {
    const masked = maskLoggedQuotations(text).replace(tokenPattern, mask);
    return wordPatterns.reduce(
      (rest, pattern) => rest.replace(pattern, (word) => (sensitiveWords.has(word) ? mask : word)),
      maskSecretsInText(masked),
    );
  };
  const walk = (value: unknown): unknown => {
    if (typeof value === "string") return value === mask ? value : redactText(value);
    if (Array.isArray(value)) return value.map(walk);
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, walk(part)]));
  };
  return walk;
}

/** Redacts a log record that has the fields of a task failure. */
export function redactLogRecord(record: object): object {
  const failure = failureSchema.safeParse(record).data;
  return failure ? { ...record, ...redactFailure(failure, "external") } : record;
}

/** Masks the settings whose names suggest a secret. */
export function redactSettings(settings: object): object {
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => [
      name,
      typeof value === "string" ? maskSecretVariable(name, value) : value,
    ]),
  );
}

/** Collects the words that, in any revision, occur only in fields hidden from viewers. */
function collectSensitiveWords({ services, nodes }: ClusterState): ReadonlySet<string> {
  const specs: readonly ServiceSpec[] = [...services.values()].flatMap(({ spec, templates }) => [
    spec,
    ...templates.values().map((template) => ({ ...spec, template })),
  ]);
  const splitWords = (text: string) => wordPatterns.flatMap((pattern) => text.match(pattern) ?? []);
  const publicWords = collectStrings([specs.map(maskSpecValues), [...nodes.values()]]).flatMap(
    splitWords,
  );
  const all = collectStrings(specs).flatMap((text) => {
    const values = new Set(valuePatterns.flatMap((pattern) => text.match(pattern) ?? []));
    // The other lower-case words of a command also occur in ordinary sentences.
    const words = splitWords(text).filter((word) => word === text || /[^a-z]/.test(word));
    return [...words, ...values];
  });
  return new Set(all).difference(new Set(publicWords));
}

function collectStrings(value: unknown): readonly string[] {
  if (typeof value === "string") return [value];
  return typeof value === "object" && value !== null
    ? Object.values(value).flatMap(collectStrings)
    : [];
}
