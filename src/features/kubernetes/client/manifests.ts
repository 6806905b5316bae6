// Reads the objects of manifest files as kubectl does, except that none is dropped silently.

import type { ManifestFile } from "../../../compose/load/tree-builder.ts";
import { findUnicodeSpace } from "../../../compose/load/unicode-space.ts";
import type { KubeObject } from "../object.ts";
import { asObject } from "../schema/json.ts";
import { createManifestBudget, type Document, errorAt, readDocuments } from "./documents.ts";
import { findEntry, type Outline, walkOutline } from "./outline.ts";
import { refuseMergedObjects, warnOfRepeatedKeys } from "./repeated-keys.ts";

/** `place` is the file and line at which its document or list item starts. */
export type ManifestObject = { readonly object: KubeObject; readonly place: string };

type Warn = (text: string) => void;

const listKeys = ["apiVersion", "kind", "metadata", "items"];

export function readObjects(files: readonly ManifestFile[], warn: Warn): readonly ManifestObject[] {
  const budget = createManifestBudget();
  return files
    .values()
    .flatMap((file) => readDocuments(file, budget))
    .flatMap((document) => {
      refuseUnicodeIndentation(document);
      refuseMergedObjects(document);
      warnOfRepeatedKeys(document, warn);
      return listObjects(document, warn);
    })
    .toArray();
}

/** Such a line is valid YAML, but its key gets another name and another parent. */
function refuseUnicodeIndentation(document: Document): void {
  for (const { key = "", line } of walkOutline(document.outline)) {
    const space = findUnicodeSpace(key);
    if (space) throw errorAt(document, line, `${space.message}; ${space.hint}`);
  }
}

function listObjects(document: Document, warn: Warn): readonly ManifestObject[] {
  /** A value behind an alias has no outline. */
  function visit(value: unknown, outline: Outline | undefined, line: number): ManifestObject[] {
    if (value === null) return [];
    const refuse = (problem: string) => errorAt(document, line, problem);
    const { apiVersion, kind, metadata, items } = asObject(value);
    if (kind === "Kustomization")
      throw refuse("this is a kustomization. Apply it with: kubectl apply -k");
    if (typeof apiVersion !== "string" || typeof kind !== "string")
      throw refuse(
        "a Kubernetes object needs apiVersion and kind. Deploy Compose files separately, and charts with Helm.",
      );
    if (kind.endsWith("List") && Array.isArray(items)) {
      warnOfStrayKeys(document, outline, warn);
      const written = findEntry(outline, "items")?.children ?? [];
      return items.flatMap((item, index) =>
        visit(item, written[index], written[index]?.line ?? line),
      );
    }
    const { name, namespace } = asObject(metadata);
    if (typeof name !== "string" || name === "" || typeof (namespace ?? "") !== "string")
      throw refuse(
        `this ${kind} needs a metadata.name. Put a name or namespace that looks like a number in quotes.`,
      );
    return [{ object: value as KubeObject, place: `${document.name}:${line}` }];
  }
  return visit(document.value, document.outline, document.firstLine);
}

/** The API reports unknown keys of an object, but never sees the List around it. */
function warnOfStrayKeys({ name }: Document, list: Outline | undefined, warn: Warn): void {
  for (const { key, line } of list?.children ?? []) {
    if (key === undefined || listKeys.includes(key)) continue;
    warn(
      `${name}:${line}: the key \`${key}\` of a List is ignored. Move it into \`items\`, or remove it.`,
    );
  }
}
