// Parses Traefik's configuration from flags, environment variables, YAML and TOML.

import { ExpansionBudget } from "../../lib/expansion-budget.ts";
import type { TaskTemplate } from "../../model/spec/service-spec.ts";
import { parseBoundedYaml } from "../load/yaml-limits.ts";
import type { TraefikLabels } from "./traefik-labels.ts";

/** One setting of Traefik under its dotted name, whichever syntax it was written in. */
export type Setting = readonly [key: string, value: string];

/** Later settings override earlier ones, except that no middleware is dropped. */
export function mergeSettings(settings: readonly Setting[]): TraefikLabels {
  const merged = new Map<string, string>();
  for (const [written, value] of settings) {
    const key = written.toLowerCase();
    const earlier = key.includes(".middlewares") ? merged.get(key) : undefined;
    merged.set(key, earlier === undefined ? value : `${earlier},${value}`);
  }
  return merged;
}

/** `--key=value`, `--key value` and `--key`, also inside a shell line. */
export function parseFlags({ entrypoint = [], command = [] }: TaskTemplate): readonly Setting[] {
  const [, ...flags] = ["", ...entrypoint, ...command].join(" ").split(/\s["']?--?(?=[a-z])/i);
  return flags.map((flag) => {
    const [, key = "", value = ""] = /^([^=\s]*)=?(.*)/s.exec(flag.replace(/["'\\]/g, "")) ?? [];
    return [key, value.trim() || "true"];
  });
}

export function parseVariables({ environment }: TaskTemplate): readonly Setting[] {
  return Object.entries(environment)
    .filter(([name]) => /^traefik_/i.test(name))
    .map(([name, value]) => [name.split("_").slice(1).join("."), value]);
}

/** Returns undefined unless the whole file is understood. */
export function parseSettingsFile(path: string, text: string): readonly Setting[] | undefined {
  // Each setting repeats the names of the sections around it.
  const budget = new ExpansionBudget(
    { length: 4 * 2 ** 20 },
    (limit) => new Error(`the settings exceed ${limit}`),
  );
  try {
    return path.endsWith(".toml") ? parseToml(text, budget) : flatten(parseYaml(text), [], budget);
  } catch {
    return undefined;
  }
}

function parseYaml(text: string): unknown {
  return parseBoundedYaml(text, { merge: true });
}

function flatten(
  value: unknown,
  path: readonly string[],
  budget: ExpansionBudget,
): readonly Setting[] {
  budget.spendJson(path);
  if (typeof value !== "object") return [[path.join("."), String(value)]];
  const entries = Object.entries(value ?? {});
  // An empty section turns a feature on, as in `tls: {}`.
  if (entries.length === 0 && !Array.isArray(value)) return [[path.join("."), "true"]];
  return entries.flatMap(([key, inner]) => flatten(inner, [...path, key], budget));
}

/** Reads tables, and keys with scalars or arrays, whose syntax TOML shares with YAML. */
function parseToml(text: string, budget: ExpansionBudget): readonly Setting[] | undefined {
  const settings: Setting[] = [];
  let table: readonly string[] = [];
  for (const statement of text.split(/^(?=[ \t]*(?:\[|[\w."-]+[ \t]*=))/m)) {
    const bare = statement.replace(/^[ \t]*#.*/gm, "").trim();
    const [, header] = /^\[\[?([\w."-]+)\]\]?\s*(?:#.*)?$/.exec(bare) ?? [];
    const [, key, value = ""] = /^([\w."-]+)\s*=\s*([^{\s].*|\{\})$/s.exec(bare) ?? [];
    if (header !== undefined) {
      table = [header];
      settings.push([header, "true"]);
    } else if (key !== undefined)
      settings.push(...flatten(parseYaml(value), [...table, key], budget));
    else if (bare !== "") return undefined;
  }
  return settings.map(([key, value]) => [key.replaceAll('"', ""), value]);
}
