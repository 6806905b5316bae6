// Hides the settings of a pod's containers that release 0.3 cannot read. It ran pods without them.

import type { ServiceSpec } from "../../model/spec/index.ts";
import type { PodContainer } from "../../model/spec/service-spec.ts";

type Container = Pick<PodContainer, "countedResources" | "lifecycle">;

export function withoutNewerContainerSettings(spec: ServiceSpec): ServiceSpec {
  const template = withoutNewerSettings(spec.template);
  if (template.pod === undefined) return { ...spec, template };
  const pod = { ...template.pod, others: template.pod.others.map(withoutNewerSettings) };
  return { ...spec, template: { ...template, pod } };
}

function withoutNewerSettings<T extends Container>(container: T): T {
  const known = { ...container };
  delete known.countedResources;
  if (known.lifecycle === undefined) return known;
  const { terminationLog: _log, followsRedirects: _redirects, ...lifecycle } = known.lifecycle;
  return { ...known, lifecycle };
}
