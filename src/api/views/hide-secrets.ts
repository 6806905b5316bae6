// Masks likely secrets in the service specs that the API returns, and restores them when such a
// spec is submitted again.

import { mask } from "../../model/reasons/mask.ts";
import { redactDriverOption, type ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { ApiError } from "../contract/problem.ts";
import { maskSecretsInText, maskSecretVariable } from "./secret-heuristics.ts";

type Path = readonly string[];

/** Free-form fields. Object names are never masked, because clients depend on them. */
const freeText = new Set([
  ...["environment", "command", "entrypoint", "argv", "labels", "options"],
  ...["extensions", "containerExtensions", "annotations"],
]);

/** Views are rebuilt on every cluster change, but specs rarely change. */
const cache = new WeakMap<ServiceSpec, ServiceSpec>();

/** Returns a spec that is safe for a screen, a log or a bug report. */
export function withSecretsHidden(spec: ServiceSpec): ServiceSpec {
  const hidden = cache.get(spec) ?? mapStrings(spec, maskField);
  cache.set(spec, hidden);
  return hidden;
}

/**
 * Replaces masks with the stored values, for specs that were read from a view.
 * @throws ApiError `invalid` if a mask has no stored value, or the text around it was changed.
 */
export function withSecretsRestored(
  specs: readonly ServiceSpec[],
  { services }: ClusterState,
): readonly ServiceSpec[] {
  return specs.map((spec) => {
    if (!JSON.stringify(spec).includes(mask)) return spec;
    const stored = services.get(serviceKeyOf(spec))?.spec;
    return mapStrings(spec, (text, path) => {
      if (!text.includes(mask)) return text;
      const before = path.reduce(findChild, stored);
      if (typeof before === "string" && maskField(before, path) === text) return before;
      throw new ApiError(
        "invalid",
        `${path.join(".")} of service ${serviceKeyOf(spec)} contains "${mask}", the placeholder for a hidden secret. Use the real value, which this command shows: skein export ${spec.namespace}`,
      );
    });
  });
}

function maskField(text: string, path: Path): string {
  if (path[0] === "ingress") return maskIngressField(text, path);
  if (path.at(-3) === "driver") return redactDriverOption(path.at(-1) ?? "", text, mask);
  // The document repeats every value of the template.
  if (path[1] === "sandbox" && path[2] === "source") return mask;
  if (path.at(-4) === "variables" && path.at(-1) === "text")
    return maskSecretVariable(path.at(-3) ?? "", text);
  if (path.at(-3) === "headers" && path.at(-1) === "value")
    return maskSecretVariable(path.at(-2) ?? "", text);
  if (path.at(-2) === "environment") return maskSecretVariable(path.at(-1) ?? "", text);
  return path.some((key) => freeText.has(key)) ? maskSecretsInText(text) : text;
}

function maskIngressField(text: string, path: Path): string {
  if (path.at(-1) === "hash") return mask;
  if (path.at(-1) !== "value") return text;
  return path.at(-3) === "requestHeaders" ? maskSecretVariable(path.at(-2) ?? "", text) : text;
}

/** List items are keyed by name if they have one, like the containers of a pod. */
function listChildren(value: unknown): readonly (readonly [string, unknown])[] {
  if (Array.isArray(value))
    return value.map((item, i) => [typeof item?.name === "string" ? item.name : `${i}`, item]);
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

function findChild(value: unknown, name: string): unknown {
  return listChildren(value).find(([key]) => key === name)?.[1];
}

function mapStrings(spec: ServiceSpec, change: (text: string, path: Path) => string): ServiceSpec {
  const walk = (value: unknown, path: Path): unknown => {
    if (typeof value === "string") return change(value, path);
    if (typeof value !== "object" || value === null) return value;
    const parts = listChildren(value).map(
      ([key, part]) => [key, walk(part, [...path, key])] as const,
    );
    return Array.isArray(value) ? parts.map(([, part]) => part) : Object.fromEntries(parts);
  };
  return walk(spec, []) as ServiceSpec;
}
