// Helpers that leave default and empty values out of a rendered manifest.

import type { Json } from "../service-spec.ts";

/** Renders a value, or returns undefined if it equals the default. */
export function omitDefault<Value extends Json>(
  value: Value,
  defaultValue: Value,
  render: (value: Value) => Json = (each) => each,
): Json | undefined {
  return value === defaultValue ? undefined : render(value);
}

/**
 * Drops unset keys and empty lists and maps. An empty `command` or `entrypoint` is meaningful and
 * stays.
 */
export function omitEmpty(keys: Readonly<Record<string, unknown>>): Record<string, Json> {
  const kept = Object.entries(keys).filter(([key, value]) => {
    if (value === undefined) return false;
    if (key === "command" || key === "entrypoint") return true;
    return typeof value !== "object" || value === null || Object.keys(value).length > 0;
  });
  return Object.fromEntries(kept) as Record<string, Json>;
}
