// What the parts of the pod compiler take and return.

import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { Findings } from "../findings.ts";
import type { KubeObject } from "../object.ts";
import type { View } from "../resource.ts";

export type PodContext = {
  /** Valid, and with its defaults. */
  readonly spec: IPodSpec;
  /** The field path of `spec`, such as `spec.template.spec`. */
  readonly path: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  readonly namespace: string;
  /** The workload or bare Pod that has the spec. */
  readonly owner: KubeObject;
  readonly findings: Findings;
  readonly view: View;
};

/** Some fields of `T`, at any depth. */
export type Part<T> = T extends readonly unknown[]
  ? Readonly<T>
  : T extends object
    ? { readonly [Key in keyof T]?: Part<T[Key]> | undefined }
    : T;

/** Objects are merged, lists are concatenated, and undefined fields are left out. */
export function mergeParts<T extends object>(base: T, parts: readonly NoInfer<Part<T>>[]): T {
  return parts.reduce<unknown>(merge, base) as T;
}

export function withoutUndefined<T extends object>(value: T): T {
  return merge(undefined, value) as T;
}

function merge(base: unknown, part: unknown): unknown {
  if (Array.isArray(part)) return Array.isArray(base) ? [...base, ...part] : part;
  if (typeof part !== "object" || part === null) return part;
  const fields = new Map(Object.entries(base ?? {}));
  for (const [key, value] of Object.entries(part))
    if (value !== undefined) fields.set(key, merge(fields.get(key), value));
  return Object.fromEntries(fields);
}
