import { containersOf, mountsOf } from "../pod.ts";
import type { ServiceSpec } from "../service-spec.ts";
import { containerInputFields } from "./input-spec.ts";
import { podMountFields, podMountKinds } from "./mount-spec.ts";

/** Whether a spec has any setting that only a Kubernetes workload compiles to. */
export function hasPodSettings(spec: ServiceSpec): boolean {
  const { owner, batch, update, template } = spec;
  const hasAny = (part: object, keys: readonly string[]) => keys.some((key) => key in part);
  const containerKeys = ["lifecycle", "countedResources", ...Object.keys(containerInputFields)];
  return (
    (owner ?? batch ?? update.pods ?? template.sandbox) !== undefined ||
    template.pod?.others.length === 0 ||
    containersOf(template).some((each) => hasAny(each.template, containerKeys)) ||
    mountsOf(template).some(
      (mount) =>
        podMountKinds.some((kind) => kind === mount.kind) ||
        hasAny(mount, Object.keys(podMountFields)),
    )
  );
}
