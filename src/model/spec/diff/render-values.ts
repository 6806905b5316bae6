import type { Json } from "../service-spec.ts";

/** Nothing for what is the default. */
export function unless<Value extends Json>(
  value: Value,
  usual: Value,
  show: (value: Value) => Json = (each) => each,
): Json | undefined {
  return value === usual ? undefined : show(value);
}

/** Without what is not set, and without lists and maps of nothing (but an empty command counts). */
export function present(keys: Readonly<Record<string, unknown>>): Record<string, Json> {
  const kept = Object.entries(keys).filter(([key, value]) => {
    if (value === undefined) return false;
    if (key === "command" || key === "entrypoint") return true;
    return typeof value !== "object" || value === null || Object.keys(value).length > 0;
  });
  return Object.fromEntries(kept) as Record<string, Json>;
}
