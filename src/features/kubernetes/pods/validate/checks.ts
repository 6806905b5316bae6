// Checks that several parts of a pod spec need.

import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { Findings } from "../../findings.ts";
import { checkName, type NameRule } from "../../names.ts";

/** The items of a list, each with its path. */
export function itemsAt<T>(path: string, items: readonly T[] = []): [path: string, item: T][] {
  return items.map((item, i) => [`${path}[${i}]`, item]);
}

/** The init and application containers of a pod, each with its path. */
export function containersAt(path: string, spec: IPodSpec) {
  return (["initContainers", "containers"] as const).flatMap((field) =>
    itemsAt(`${path}.${field}`, spec[field]),
  );
}

/** An absent value passes. */
export function checkRange(
  findings: Findings,
  path: string,
  value: number | undefined,
  min: number,
  max = 2 ** 31 - 1,
): void {
  if (value !== undefined && (value < min || value > max))
    findings.invalid(path, value, `use a number from ${min} to ${max}`);
}

export function requireName(
  findings: Findings,
  path: string,
  name: string | undefined,
  rule: NameRule,
): void {
  checkName(findings, path, name || undefined, rule);
}

export function requireOneOf(
  findings: Findings,
  path: string,
  value: string | undefined,
  supported: readonly string[],
): void {
  if (value) findings.oneOf(path, value, supported);
  else findings.required(path, `use one of ${supported.join(", ")}`);
}

/** Reports a value that is in `seen`, and adds it. */
export function checkUnique(
  findings: Findings,
  path: string,
  value: string,
  seen: Set<string>,
): void {
  if (value && seen.has(value)) findings.duplicate(path, value);
  seen.add(value);
}

/** Requires exactly one of the fields, and returns the first that is set. */
export function checkChoice<T extends object>(
  findings: Findings,
  path: string,
  object: T,
  fields: readonly (keyof T & string)[],
): Partial<T> {
  const [first, ...others] = fields.filter((field) => object[field] !== undefined);
  for (const other of others)
    findings.forbidden(`${path}.${other}`, `${first} is set too: keep only one`);
  if (first) return { [first]: object[first] } as Partial<T>;
  findings.required(path, `set one of ${fields.join(", ")}`);
  return {};
}

export function checkRelativePath(findings: Findings, path: string, value = ""): void {
  if (value.startsWith("/") || value.split("/").includes(".."))
    findings.invalid(path, value, 'use a relative path without ".."');
}
