// Reads the versions that `helm dependency update` has recorded in a lock file.

import { hash } from "node:crypto";
import { isObject, type JsonObject } from "../../../../features/kubernetes/schema/json.ts";

/** The fields of Helm's `Dependency`, in the order in which Go serializes them. */
const fields = [
  "name",
  "version",
  "repository",
  "condition",
  "tags",
  "enabled",
  "import-values",
  "alias",
];

export function listDependencies(file: JsonObject): readonly JsonObject[] {
  return [file["dependencies"]].flat().filter(isObject);
}

/** One version for each declared dependency. Undefined if the lock was made for other declarations. */
export function readLockedVersions(
  declared: readonly JsonObject[],
  lock: JsonObject,
): readonly string[] | undefined {
  const locked = listDependencies(lock);
  // The same check as in `helm dependency build`. Go escapes these characters in JSON.
  const text = JSON.stringify(
    [declared.map(normalize), locked.map(normalize)],
    [...fields, "child", "parent"],
  ).replaceAll(/[<>&]/g, (character) => `\\u00${character.charCodeAt(0).toString(16)}`);
  if (lock["digest"] !== `sha256:${hash("sha256", text)}`) return undefined;
  return locked.map(({ version }) => String(version));
}

/** Go omits empty fields, except for the repository. */
function normalize(dependency: JsonObject) {
  const { version, repository } = dependency;
  const present = Object.entries(dependency).filter(([, value]) =>
    Array.isArray(value) ? value.length > 0 : Boolean(value),
  );
  return {
    ...Object.fromEntries(present),
    version: version ? String(version) : undefined,
    repository: repository ?? "",
  };
}
