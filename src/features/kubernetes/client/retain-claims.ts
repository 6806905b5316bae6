// Lets the claims of a StatefulSet outlast it, for the removals that promise to keep data.

import { type KubeObject, nameOf, namespaceOf } from "../object.ts";
import type { Located, ObjectClient } from "./object-client.ts";

type Retention = { readonly persistentVolumeClaimRetentionPolicy?: { whenDeleted?: string } };

/** Whether this is a StatefulSet whose retention policy deletes its claims together with it. */
export function deletesClaims(live: KubeObject): boolean {
  const spec: Retention | undefined = Reflect.get(live, "spec");
  return spec?.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete";
}

/** Changes only the retention policy. Call it just before the StatefulSet is deleted. */
export async function retainClaims(api: ObjectClient, { path, object }: Located): Promise<void> {
  const patch = {
    apiVersion: object.apiVersion,
    kind: object.kind,
    metadata: { name: nameOf(object), namespace: namespaceOf(object) },
    spec: { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Retain" } },
  };
  await api.apply({ path, object: patch }, { manager: "skein-prune" });
}
