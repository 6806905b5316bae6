// Reads the objects of manifest files, as kubectl does.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { messageOf } from "../../../lib/index.ts";
import type { KubeObject } from "../object.ts";
import { isObject } from "../schema/json.ts";
import { parseYaml } from "../schema/yaml.ts";

/** `place` is the file and line at which its document starts. */
export type ManifestObject = { readonly object: KubeObject; readonly place: string };

type File = { readonly name: string; readonly text: string };

export function readObjects(files: readonly File[]): readonly ManifestObject[] {
  return files.flatMap(({ name, text }) => {
    const found: ManifestObject[] = [];
    let line = 1;
    const plain = text.replaceAll(/\r\n?/g, "\n").replaceAll(/^\ufeff?(?:%YAML .*)?/gm, "");
    for (const source of plain.split(/^(?=---(?:\s|$))/m)) {
      const place = `${name}:${line}`;
      try {
        for (const object of toObjects(parseYaml(source, { subject: "the file", firstLine: line })))
          found.push({ object, place });
      } catch (error) {
        throw new DeployError("usage", `${place}: ${messageOf(error)}`);
      }
      line += source.split("\n").length - 1;
    }
    return found;
  });
}

function toObjects(document: unknown): readonly KubeObject[] {
  if (document === null) return [];
  const { apiVersion, kind, metadata, items } = isObject(document) ? document : {};
  if (typeof apiVersion !== "string" || typeof kind !== "string")
    throw new Error(
      "a Kubernetes object needs apiVersion and kind. Deploy Compose files separately, and charts with Helm.",
    );
  if (kind === "Kustomization")
    throw new Error("this is a kustomization. Apply it with: kubectl apply -k");
  if (kind.endsWith("List") && Array.isArray(items)) return items.flatMap(toObjects);
  const { name, namespace } = isObject(metadata) ? metadata : {};
  if (typeof name !== "string" || name === "" || typeof (namespace ?? "") !== "string")
    throw new Error(
      `this ${kind} needs a metadata.name. Put a name or namespace that looks like a number in quotes.`,
    );
  return [document as KubeObject];
}
