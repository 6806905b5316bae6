// Computes the spec for `skein promote`, which deploys a service to another namespace.

import { withImageOf } from "../../model/spec/images/platform-images.ts";
import {
  type MountSpec,
  mapValueMounts,
  type ServiceSpec,
  type TaskTemplate,
} from "../../model/spec/index.ts";
import { withoutPublicPorts } from "../../model/spec/network/public-ports.ts";
import { withProtectionOf } from "../../model/spec/storage/protection.ts";
import type { Service } from "../../model/state/index.ts";
import { ApiError } from "../contract/problem.ts";

type PromotionOptions = {
  readonly namespace: string;
  /** Copies the whole spec, except the settings that are specific to a namespace. */
  readonly isWhole: boolean;
};

/**
 * Combines the source's images, by digest, with the settings of the target namespace. Without
 * `isWhole`, an existing target gets only the images. It always keeps its replicas, autoscaling,
 * ports, host names and networks, since a name such as `db` depends on the namespace, and the
 * copies and backups of its volumes.
 */
export function buildPromotedSpec(
  source: Service,
  target: Service | undefined,
  { namespace, isWhole }: PromotionOptions,
): ServiceSpec {
  const { isStopped: _stopped, network: _network, autoscale: _autoscale, ...spec } = source.spec;
  if (spec.owner !== undefined) {
    const message = `Cannot promote ${spec.name}: it is a Kubernetes ${spec.owner.kind}. Apply its manifest in the other namespace.`;
    throw new ApiError("invalid", message);
  }
  if (spec.namespace === namespace) {
    throw new ApiError(
      "invalid",
      `Cannot promote ${spec.name}: it is already in namespace "${namespace}". Choose a different target namespace.`,
    );
  }
  if (target !== undefined && target.spec.mode.kind !== spec.mode.kind) {
    throw new ApiError(
      "conflict",
      `Cannot promote ${spec.name}: it runs as ${spec.mode.kind} in "${spec.namespace}" and as ${target.spec.mode.kind} in "${namespace}". Give both the same mode.`,
    );
  }
  if (target !== undefined && !isWhole) {
    return { ...target.spec, template: copyImages(spec.template, target.spec.template) };
  }
  const { network, autoscale } = (target ?? source).spec;
  const moved = renameStoredValues(renameVolumes(spec, namespace), namespace);
  return {
    ...withProtectionOf(target?.spec, target ? keepTargetPorts(target.spec, moved) : moved),
    mode: (target ?? source).spec.mode,
    ...(network && { network }),
    ...(autoscale && { autoscale }),
    namespace,
  };
}

/** If only the target has host ports, it also keeps its update strategy, which allows for them. */
function keepTargetPorts(target: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { ports, ingress } = target;
  const { hostPorts } = target.template;
  const targetPorts = [...ports, ...hostPorts]
    .map((port) => port.target)
    .concat(ingress.map(({ port }) => port));
  const kept = target.template.exposedPorts.filter((port) => targetPorts.includes(port));
  const exposedPorts = [...new Set([...spec.template.exposedPorts, ...kept])].sort((a, b) => a - b);
  const addsHostPorts = hostPorts.length > 0 && spec.template.hostPorts.length === 0;
  const { update, rollback } = addsHostPorts && spec.update.order === "start-first" ? target : spec;
  const { rollback: _rollback, ...rest } = withoutPublicPorts(spec);
  const template = { ...spec.template, hostPorts, exposedPorts };
  const { publicPorts, keepsPortsOpen, keeps9200Private, formerRoutes } = target;
  return {
    ...rest,
    template,
    ports,
    ingress,
    update,
    ...(rollback && { rollback }),
    ...(publicPorts && { publicPorts }),
    ...(keepsPortsOpen && { keepsPortsOpen }),
    ...(keeps9200Private && { keeps9200Private }),
    ...(formerRoutes && { formerRoutes }),
  };
}

/** A container of a pod that the source does not have keeps its image. */
function copyImages(source: TaskTemplate, target: TaskTemplate): TaskTemplate {
  const images = new Map(source.pod?.others.map((other) => [other.name, other]));
  const pod = target.pod && {
    ...target.pod,
    others: target.pod.others.map((each) => withImageOf(each, images.get(each.name) ?? each)),
  };
  return { ...withImageOf(target, source), ...(pod && { pod }) };
}

/** Replaces the source namespace's prefix in volume names with the target's. */
function renameVolumes(spec: ServiceSpec, namespace: string): ServiceSpec {
  const prefix = `${spec.namespace}_`;
  const rename = (name: string) =>
    name.startsWith(prefix) ? `${namespace}_${name.slice(prefix.length)}` : name;
  const moved = (mounts: readonly MountSpec[]) =>
    mounts.map((mount) =>
      mount.kind === "volume" && mount.source !== undefined
        ? { ...mount, source: rename(mount.source) }
        : mount,
    );
  const policies = Object.entries(spec.volumes ?? {}).map(([name, policy]) => [
    rename(name),
    policy,
  ]);
  const volumes = spec.volumes && { volumes: Object.fromEntries(policies) };
  const { mounts, pod } = spec.template;
  const others = pod?.others.map((each) => ({ ...each, mounts: moved(each.mounts) })) ?? [];
  const own = { mounts: moved(mounts), ...(pod && { pod: { ...pod, others } }) };
  return { ...spec, ...volumes, template: { ...spec.template, ...own } };
}

/** Does the same for configs and secrets, and unpins them, so test passwords are not promoted. */
function renameStoredValues(spec: ServiceSpec, namespace: string): ServiceSpec {
  const prefix = `${spec.namespace}_`;
  return mapValueMounts(spec, ({ version: _version, name, ...use }) => ({
    ...use,
    name: name.startsWith(prefix) ? `${namespace}_${name.slice(prefix.length)}` : name,
  }));
}
