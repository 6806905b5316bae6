import type { Task } from "../../../../src/model/state/index.ts";
import { findValueSet } from "../../../../src/model/state/secrets/value-sets.ts";
import type { Document, KubeHarness } from "../harness.ts";

export const options: { readonly signal: AbortSignal } = { signal: new AbortController().signal };

export function object(kind: string, name: string, fields: object = {}): Document {
  const apiVersion = kind.includes("Role") ? "rbac.authorization.k8s.io/v1" : "v1";
  return { apiVersion, kind, metadata: { name }, ...fields };
}

export const secret = (name: string, stringData: object) => object("Secret", name, { stringData });
export const configMap = (name: string, data: object) => object("ConfigMap", name, { data });

export function binding(kind: string, roleKind: string, name: string): Document {
  const subjects = [{ kind: "ServiceAccount", name: "default", namespace: "default" }];
  return object(kind, name, { roleRef: { kind: roleKind, name }, subjects });
}

export function storedSecret({ cluster }: KubeHarness, name: string) {
  const set = findValueSet(cluster.state, { kind: "Secret", namespace: "default", name });
  if (set === undefined) throw new Error(`There is no Secret ${name}`);
  return set;
}

/** Applies manifests, and returns the task of the only pod. */
export async function runPod(api: KubeHarness, ...manifests: readonly object[]): Promise<Task> {
  await api.apply(...manifests);
  api.run();
  const [task] = api.cluster.state.tasks.values();
  if (task === undefined) throw new Error("The pod has no task");
  return task;
}
