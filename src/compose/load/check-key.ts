import { didYouMean, slips } from "../../lib/nearest.ts";
import type { KeyRule, SectionName, ValueType } from "../schema/key-rule.ts";
import { keyTable } from "../schema/key-table.ts";
import { type MapEntry, shortened, type Tree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";

/** `Object.hasOwn`, because a file may well say `constructor: 1`. */
export function ruleOf(section: SectionName, key: string): KeyRule | undefined {
  return Object.hasOwn(keyTable[section], key) ? keyTable[section][key] : undefined;
}

const keeping: ReadonlySet<SectionName> = new Set([
  ...(["top", "service", "healthcheck", "x-healthcheck", "logging"] as const),
  ...(["deploy", "resources", "limits", "reservations"] as const),
]);

/**
 * Whether `skein config` and `skein export` give back the keys of a section that start with `x-`
 * and mean nothing to Skein. They write the other sections anew, some only where they are needed.
 */
export function keepsExtensions(section: SectionName): boolean {
  return keeping.has(section);
}

/** Reports a key that its section does not know, or that is not acted on. */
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
  const rule = ruleOf(section, key);
  if (rule !== undefined && rule.status !== "supported") {
    if (asksForNothing(value, rule.defaults)) return;
    // The first sentence of a note says what the key is; what follows says what to do instead.
    const advice = /[.;] (.+)\.$/.exec(rule.note)?.[1];
    const hint = advice && `${advice.charAt(0).toLowerCase()}${advice.slice(1)}`;
    const name = `\`${prefix}${key}\``;
    if (rule.status === "not-yet") {
      diagnostics.notYet(position, `${name} is not supported yet`, hint);
    } else if (rule.status === "never-ignored") {
      diagnostics.neverIgnored(position, `${name} is not supported yet`, hint);
    } else if (!toldElsewhere.has(section)) {
      diagnostics.remark(position, `${name} has no effect`, hint);
    }
  } else if (rule === undefined && key.startsWith("x-")) {
    const meant = Object.keys(keyTable[section]).find((ours) => isSlipOfExtension(key, ours));
    if (meant !== undefined) {
      const hint = `did you mean \`${meant}\`?`;
      diagnostics.notice(position, `\`${prefix}${key}\` has no effect`, hint);
    } else if (!keepsExtensions(section)) {
      const what = `\`${prefix}${key}\` has no effect, and \`skein config\` and \`skein export\` leave it out`;
      diagnostics.remark(position, what);
    }
  } else if (rule === undefined) {
    // What follows a space is rather a value that has lost its key.
    const what = `unknown key \`${shortened(key.replace(/(?<=\S)\s.*/s, " …"))}\` ${where}`;
    diagnostics.problem(position, what, () => hintForKey(section, key));
  }
}

/** What has no effect in these is said by the key that names them, the mount, or `checkNetworkKeys`. */
const toldElsewhere: ReadonlySet<SectionName> = new Set(["network", "attachment", "bind"] as const);

/** Whether leaving the key out would be the same. */
export function asksForNothing(value: Tree, defaults: readonly (string | boolean)[]): boolean {
  if (value.kind === "list") return value.items.length === 0;
  if (value.kind === "map") return value.entries.size === 0;
  return value.type === "null" || defaults.some((each) => String(each) === value.text);
}

function isSlipOfExtension(key: string, ours: string): boolean {
  return ours.startsWith("x-") && slips(key.slice(2).toLowerCase(), ours.slice(2), 2) <= 2;
}

/** What to write in place of `words`, where that can be guessed. */
export function hintFor(type: ValueType, words: string): string | undefined {
  if (type.kind === "duration" && /^\d+(?:\.\d+)?$/.test(words)) {
    return `write the unit: \`${words}s\``;
  }
  return type.kind === "choice" ? didYouMean(words, type.values) : undefined;
}

/** Where keys belong that people put into another section. */
const homes: readonly (readonly [SectionName, place: string])[] = [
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

function hintForKey(section: SectionName, key: string): string | undefined {
  const [, place] = homes.find(([home]) => ruleOf(home, key) !== undefined) ?? [];
  return place === undefined
    ? didYouMean(key, Object.keys(keyTable[section]))
    : `\`${key}\` belongs ${place}`;
}
