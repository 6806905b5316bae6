import { maskLoggedQuotations } from "../../model/reasons/legacy/log-lines.ts";
import { mask } from "../../model/reasons/mask.ts";
import { redactFailure } from "../../model/reasons/redact.ts";
import { failureSchema } from "../../model/reasons/schemas.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { shownText, shownValue } from "../views/secret-looks.ts";
import { specWithoutValues } from "./rbac/without-values.ts";

export { masked, specWithoutValues } from "./rbac/without-values.ts";

const tokens = /\bskein1_[\w-]+/g;

/** A value as it stands in a sentence, and a long part of one within a word, as in a URL. */
const wordShapes = [/[^\s"'=,;()]{5,}[^\s"'=,;().:]/g, /\w{12,}/g];

/**
 * Makes what daemons say fit for somebody outside the cluster. It leaves out what programs have
 * printed, what has the shape of a secret, and the values of services wherever they turn up.
 */
export function forStrangers(state: ClusterState): (document: unknown) => unknown {
  const values = valuesOf(state);
  const cleaned = (text: string) => {
    const told = maskLoggedQuotations(text).replace(tokens, mask);
    return wordShapes.reduce(
      (rest, shape) => rest.replace(shape, (word) => (values.has(word) ? mask : word)),
      shownText(told),
    );
  };
  const walk = (value: unknown): unknown => {
    if (typeof value === "string") return value === mask ? value : cleaned(value);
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

/** Without those whose names sound like secrets. */
export function settingsForStrangers(settings: object): object {
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => [
      name,
      typeof value === "string" ? shownValue(name, value) : value,
    ]),
  );
}

/** The words of what a viewer does not see, in any revision; but not those that he sees elsewhere. */
function valuesOf({ services, nodes }: ClusterState): ReadonlySet<string> {
  const specs: readonly ServiceSpec[] = [...services.values()].flatMap(({ spec, templates }) => [
    spec,
    ...templates.values().map((template) => ({ ...spec, template })),
  ]);
  const wordsOf = (text: string) => wordShapes.flatMap((shape) => text.match(shape) ?? []);
  const open = textsOf([specs.map(specWithoutValues), [...nodes.values()]]).flatMap(wordsOf);
  // The plain words of a command are those of any sentence.
  const all = textsOf(specs).flatMap((text) =>
    wordsOf(text).filter((word) => word === text || /[^a-z]/.test(word)),
  );
  return new Set(all).difference(new Set(open));
}

function textsOf(value: unknown): readonly string[] {
  if (typeof value === "string") return [value];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(textsOf) : [];
}
