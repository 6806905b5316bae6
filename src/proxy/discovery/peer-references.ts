// Recognizes the servers that form a cluster, each of which is a service of its own: they run the
// same image, and name each other. Such servers compare a peer's name with its source address.

import { qualifyRepository } from "../../model/spec/images/image-pattern.ts";
import { oneOffOrigin, type ServiceSpec } from "../../model/spec/index.ts";
import { maxReplicasOf } from "../../model/state/scaling.ts";

/** Lists the names by which a service may refer to its peers, as keys for {@link listPeerNames}. */
export function listPeerReferences(spec: ServiceSpec): readonly string[] {
  // A job or a one-off task comes and goes, and must not change what a name resolves to.
  const isServer = spec.mode.kind === "replicated" || spec.mode.kind === "global";
  if (!isServer || spec.template.sandbox || oneOffOrigin(spec) !== undefined) return [];
  const { entrypoint = [], command = [], environment } = spec.template;
  const dependencies = spec.dependsOn?.map(({ service }) => service) ?? [];
  const settings = [...entrypoint, ...command, ...Object.values(environment), ...dependencies];
  return toKeys(spec, settings.join(" ").match(/\w[\w-]*/g) ?? []);
}

/** Lists the keys by which peers can refer to a service. Empty unless it has a single replica. */
export function listPeerNames(spec: ServiceSpec, aliases: readonly string[]): readonly string[] {
  if (maxReplicasOf(spec) !== 1 || spec.autoscale || spec.template.sandbox) return [];
  const firstLabels = [spec.name, ...aliases].map((name) => name.split(".")[0] ?? "");
  return toKeys(spec, firstLabels);
}

/** Ignores the image's tag, because peers are upgraded one at a time. */
function toKeys({ namespace, template }: ServiceSpec, names: readonly string[]): readonly string[] {
  const repository = qualifyRepository(template.image);
  return names.map((name) => `peer ${namespace} ${repository} ${name.toLowerCase()}`);
}
