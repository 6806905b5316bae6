import {
  type MountSpec,
  mapValueUses,
  type ServiceSpec,
  type TaskTemplate,
} from "../../model/spec/index.ts";
import type { Service } from "../../model/state/index.ts";
import { ApiError } from "../contract/problem.ts";

type PromotionOptions = {
  readonly namespace: string;
  /** Whether it takes over everything that is not a matter of the namespace itself. */
  readonly isWhole: boolean;
};

/**
 * A service as it is to be in another namespace: what runs in the one, to the digest, with
 * what belongs to the other. A service that is there already keeps its environment and all
 * else, and gets the images; its replicas and their scaling, ports, host names and networks it keeps
 * in any case: what `db` means is a matter of the namespace.
 */
export function promotedSpec(
  source: Service,
  target: Service | undefined,
  { namespace, isWhole }: PromotionOptions,
): ServiceSpec {
  const { isStopped: _stopped, network: _network, autoscale: _autoscale, ...spec } = source.spec;
  if (spec.namespace === namespace) {
    throw new ApiError("invalid", `${spec.name} is in namespace "${namespace}" already.`);
  }
  if (target !== undefined && target.spec.mode.kind !== spec.mode.kind) {
    throw new ApiError(
      "conflict",
      `${spec.name} runs as ${spec.mode.kind} in "${spec.namespace}" and as ${target.spec.mode.kind} in "${namespace}". Change one of them.`,
    );
  }
  if (target !== undefined && !isWhole) {
    return { ...target.spec, template: withImagesOf(spec.template, target.spec.template) };
  }
  const { network, autoscale } = (target ?? source).spec;
  const moved = withValuesOf(withVolumesOf(spec, namespace), namespace);
  return {
    ...(target ? withPortsOf(target.spec, moved) : moved),
    mode: (target ?? source).spec.mode,
    ...(network && { network }),
    ...(autoscale && { autoscale }),
    namespace,
  };
}

/** Where only the target holds a port of its machine, it keeps its way of updating, which allows for that. */
function withPortsOf(target: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { ports, ingress } = target;
  const { hostPorts } = target.template;
  const reached = [...ports, ...hostPorts]
    .map((port) => port.target)
    .concat(ingress.map(({ port }) => port));
  const kept = target.template.exposedPorts.filter((port) => reached.includes(port));
  const exposedPorts = [...new Set([...spec.template.exposedPorts, ...kept])].sort((a, b) => a - b);
  const holdsMore = hostPorts.length > 0 && spec.template.hostPorts.length === 0;
  const { update, rollback } = holdsMore && spec.update.order === "start-first" ? target : spec;
  const { rollback: _rollback, ...rest } = spec;
  const template = { ...spec.template, hostPorts, exposedPorts };
  return { ...rest, template, ports, ingress, update, ...(rollback && { rollback }) };
}

/** A container of a pod that the source does not have keeps its image. */
function withImagesOf(source: TaskTemplate, target: TaskTemplate): TaskTemplate {
  const images = new Map(source.pod?.others.map(({ name, image }) => [name, image]));
  const pod = target.pod && {
    ...target.pod,
    others: target.pod.others.map((each) => ({
      ...each,
      image: images.get(each.name) ?? each.image,
    })),
  };
  return { ...target, image: source.image, ...(pod && { pod }) };
}

/** Volumes that were named after the one namespace are those of the other. */
function withVolumesOf(spec: ServiceSpec, namespace: string): ServiceSpec {
  const prefix = `${spec.namespace}_`;
  const renamed = (name: string) =>
    name.startsWith(prefix) ? `${namespace}_${name.slice(prefix.length)}` : name;
  const moved = (mounts: readonly MountSpec[]) =>
    mounts.map((mount) =>
      mount.kind === "volume" && mount.source !== undefined
        ? { ...mount, source: renamed(mount.source) }
        : mount,
    );
  const cares = Object.entries(spec.volumes ?? {}).map(([name, care]) => [renamed(name), care]);
  const volumes = spec.volumes && { volumes: Object.fromEntries(cares) };
  const { mounts, pod } = spec.template;
  const others = pod?.others.map((each) => ({ ...each, mounts: moved(each.mounts) })) ?? [];
  const own = { mounts: moved(mounts), ...(pod && { pod: { ...pod, others } }) };
  return { ...spec, ...volumes, template: { ...spec.template, ...own } };
}

/** So are configs and secrets, in their current versions: no password of a test goes along. */
function withValuesOf(spec: ServiceSpec, namespace: string): ServiceSpec {
  const prefix = `${spec.namespace}_`;
  return mapValueUses(spec, ({ version: _version, name, ...use }) => ({
    ...use,
    name: name.startsWith(prefix) ? `${namespace}_${name.slice(prefix.length)}` : name,
  }));
}
