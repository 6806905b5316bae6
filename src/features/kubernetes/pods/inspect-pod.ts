import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { type KubeObject, namespaceOf } from "../object.ts";
import type { InspectContext } from "../resource.ts";
import { compilePod } from "./compile-pod.ts";

/** Compiles a stored pod template again for its findings. `path` is that of the pod spec. */
export function inspectPod(
  owner: KubeObject,
  { metadata = {}, spec }: IPodTemplateSpec,
  path: string,
  context: InspectContext,
): void {
  if (!spec?.containers?.length) return;
  const { labels = {}, annotations = {} } = metadata;
  const namespace = namespaceOf(owner);
  compilePod(
    { ...context, spec, path, labels, annotations, namespace, owner },
    { source: "", naming: { kind: "generated", prefix: "" } },
  );
}
