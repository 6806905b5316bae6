// Checks manifest keys against the key schema, and suggests corrections.

import { didYouMean } from "../../lib/did-you-mean.ts";
import type { KeySchema, SectionName, ValueType } from "../schema/key-schema.ts";
import { keyTable } from "../schema/key-table.ts";
import { excerpt, type MapEntry, type Tree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { findNearMiss } from "./near-miss.ts";

/** Uses `Object.hasOwn`, because a file may contain a key such as `constructor`. */
export function findKeySchema(section: SectionName, key: string): KeySchema | undefined {
  return Object.hasOwn(keyTable[section], key) ? keyTable[section][key] : undefined;
}

const sectionsWithExtensions: ReadonlySet<SectionName> = new Set([
  ...(["top", "service", "healthcheck", "x-healthcheck", "logging"] as const),
  ...(["deploy", "resources", "limits", "reservations"] as const),
]);

/**
 * Whether `skein config` and `skein export` preserve a section's unknown `x-` keys. The other
 * sections are regenerated, some only when needed.
 */
export function keepsExtensions(section: SectionName): boolean {
  return sectionsWithExtensions.has(section);
}

/** Reports a key that is unknown in its section, unsupported, or without effect. */
export function checkKey(
  key: string,
  { keyPosition: position, value }: MapEntry,
  options: {
    readonly section: SectionName;
    readonly where: string;
    readonly prefix: string;
    readonly diagnostics: Diagnostics;
  },
): void {
  const { section, where, prefix, diagnostics } = options;
  const schema = findKeySchema(section, key);
  if (schema !== undefined && schema.status !== "supported") {
    if (isDefaultValue(value, schema.defaults)) return;
    // The first sentence of a note describes the key. The rest gives the alternative.
    const advice = /[.;] (.+)\.$/.exec(schema.note)?.[1];
    const hint = advice && `${advice.charAt(0).toLowerCase()}${advice.slice(1)}`;
    const name = `\`${prefix}${key}\``;
    if (schema.status === "not-yet") {
      diagnostics.unsupported(position, `${name} is not supported yet`, hint ?? "remove it");
    } else if (schema.status === "never-ignored") {
      diagnostics.neverIgnored(
        position,
        `${name} is not supported yet`,
        hint ?? "remove it if the service is safe without it",
      );
    } else if (!reportedElsewhere.has(section)) {
      diagnostics.remark(position, `${name} has no effect`, hint ?? "you can remove it");
    }
  } else if (schema === undefined && key.startsWith("x-")) {
    const miss = findNearMiss(section, key, value);
    if (miss?.isProtective) {
      const hint = `${miss.hint.replace(/[^?]$/, "$&.")} If the key is your own, rename it`;
      diagnostics.problem(position, `\`${prefix}${key}\` would protect nothing`, hint);
    } else if (miss !== undefined) {
      diagnostics.notice(position, `\`${prefix}${key}\` has no effect`, miss.hint);
    } else if (!keepsExtensions(section)) {
      const message = `\`${prefix}${key}\` has no effect, and \`skein config\` and \`skein export\` omit it`;
      diagnostics.remark(position, message, "you can remove it");
    }
  } else if (schema === undefined) {
    // Text after a space is probably a value that lost its key, so do not quote it.
    const message = `unknown key \`${excerpt(key.replace(/(?<=\S)\s.*/s, " …"))}\` ${where}`;
    diagnostics.problem(position, message, () => hintForKey(section, key));
  }
}

/** Ignored keys in these sections are reported with their mount, or by `checkNetworkKeys`. */
const reportedElsewhere: ReadonlySet<SectionName> = new Set([
  "network",
  "attachment",
  "bind",
] as const);

/** Whether the value is equivalent to omitting the key. */
export function isDefaultValue(value: Tree, defaults: readonly (string | boolean)[]): boolean {
  if (value.kind === "list") return value.items.length === 0;
  if (value.kind === "map") return value.entries.size === 0;
  return value.type === "null" || defaults.some((each) => String(each) === value.text);
}

/** Suggests a correction for an invalid value, if one can be guessed. */
export function hintForValue(type: ValueType, text: string): string | undefined {
  if (type.kind === "duration" && /^\d+(?:\.\d+)?$/.test(text)) {
    return `write the unit: \`${text}s\``;
  }
  return type.kind === "choice" ? didYouMean(text, type.values) : undefined;
}

/** The sections to search for a key that was put in the wrong one. */
const sectionLocations: readonly (readonly [SectionName, location: string])[] = [
  ["service", "in a service"],
  ["top", "at the top level"],
  ["deploy", "in `deploy`"],
  ["update_config", "in `deploy.update_config`"],
  ["restart_policy", "in `deploy.restart_policy`"],
  ["resources", "in `deploy.resources`"],
  ["limits", "in `deploy.resources.limits`"],
  ["placement", "in `deploy.placement`"],
  ["healthcheck", "in `healthcheck`"],
];

function hintForKey(section: SectionName, key: string): string {
  const [, location] =
    sectionLocations.find(([candidate]) => findKeySchema(candidate, key) !== undefined) ?? [];
  return location === undefined
    ? (didYouMean(key, Object.keys(keyTable[section])) ?? "correct or remove it")
    : `\`${key}\` belongs ${location}`;
}
