// Summarizes a service spec in Compose terms for `skein inspect`.

import { renderManifest } from "../../compose/render/render-manifest.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { DetailRows } from "./table.ts";

/** Keys for which `inspect` shows the live state instead. */
const liveKeys = new Set(["image", "replicas", "networks", "depends_on"]);

/** Returns one row per key that differs from its default. */
export function summarizeSpec(spec: ServiceSpec): DetailRows {
  const { services } = renderManifest({ namespace: spec.namespace, services: [spec] });
  return entriesOf(services).flatMap(([name, keys]): DetailRows => {
    if (name !== spec.name) return [["in its pod", `${name}: ${formatValue(name, keys)}`]];
    return entriesOf(keys)
      .flatMap((entry) => (entry[0] === "deploy" ? entriesOf(entry[1]) : [entry]))
      .filter(([key]) => !liveKeys.has(key))
      .map(([key, value]) => [key, formatValue(key, value)]);
  });
}

function entriesOf(value: unknown): readonly (readonly [string, unknown])[] {
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

/** Omits the values of environment variables, which may be secret. */
function formatValue(key: string, value: unknown): string {
  if (typeof value !== "object") return String(value).replaceAll("$$", "$");
  const parts = entriesOf(value).map(([name, part]) => {
    if (key === "environment") return name;
    const text =
      typeof part === "object" ? `(${formatValue(name, part)})` : formatValue(name, part);
    return Array.isArray(value) ? text : `${name}: ${text}`;
  });
  return parts.join(", ");
}
