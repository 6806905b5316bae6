// Flattens a service spec into name and value rows for the details dialog.

import { durationLiteral } from "../../lib/units.ts";
import { formatCoresCell, formatSizeCell } from "../model/index.ts";

/** Fields with user-defined values, which may be secret. */
const freeText =
  /^(environment|command|entrypoint|argv|labels|options|extensions|containerExtensions)$/;

type Setting = readonly [name: string, value: string];

/** Returns one row per leaf, such as `resources limits memory`, `512M`. */
export function flattenSettings(value: object, showsValues: boolean): readonly Setting[] {
  const walk = (part: unknown, words: readonly string[], isFree: boolean): readonly Setting[] => {
    const name = words.join(" ");
    if (typeof part === "object" && part !== null && !isList(part)) {
      return Object.entries(part).flatMap(([key, inner]) => {
        const word = Array.isArray(part)
          ? `${Number(key) + 1}`
          : isFree
            ? key
            : splitCamelCase(key);
        return walk(inner, [...words, word], isFree || freeText.test(key));
      });
    }
    if (part === false || part === null) return [];
    if (isFree) return [[name, showsValues ? formatValue(part) : "••••••"]];
    const [, bare = name, unit] = /^(.*) (ms|bytes|millis)$/.exec(name) ?? [];
    if (unit === undefined || typeof part !== "number") return [[name, formatValue(part)]];
    const amounts = {
      ms: durationLiteral(part),
      bytes: formatSizeCell(part),
      millis: formatCoresCell(part),
    };
    return [[bare, amounts[unit as keyof typeof amounts]]];
  };
  return walk(value, [], false);
}

function isList(part: object): boolean {
  return Array.isArray(part) && part.length > 0 && part.every((item) => typeof item !== "object");
}

function formatValue(part: unknown): string {
  return Array.isArray(part) ? JSON.stringify(part) : String(part);
}

function splitCamelCase(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
