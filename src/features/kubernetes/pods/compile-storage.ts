// Compiles a pod's volumes, other than those that project values, to mounts.

import type { IStatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import type { IContainer } from "kubernetes-models/v1/Container";
import type { IEmptyDirVolumeSource } from "kubernetes-models/v1/EmptyDirVolumeSource";
import type { IVolumeMount } from "kubernetes-models/v1/VolumeMount";
import type { MountSpec, PodContainer, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Findings } from "../findings.ts";
import { parseQuantity } from "../quantity.ts";
import { compileHostPath, compileNfs, toAbsolutePath } from "../storage/sources.ts";
import type { Part, PodContext } from "./pod-context.ts";

type Source = Pick<MountSpec, "kind"> & Partial<MountSpec>;

const propagations = {
  None: undefined,
  HostToContainer: "rslave",
  Bidirectional: "rshared",
} as const;

export function compileFsGroup({ spec }: PodContext): Part<TaskTemplate> {
  const { fsGroup, fsGroupChangePolicy } = spec.securityContext ?? {};
  return {
    sandbox: {
      fsGroup,
      checksRootGroupOnly: fsGroupChangePolicy === "OnRootMismatch" || undefined,
    },
  };
}

export function compileMounts(
  { volumeMounts = [] }: IContainer,
  path: string,
  pod: PodContext,
): Part<PodContainer> {
  const mounts = volumeMounts.flatMap((mount, i) => {
    const source = compileSource(mount.name, pod);
    return source ? compileMount(pod.findings, `${path}.volumeMounts[${i}]`, mount, source) : [];
  });
  return { mounts };
}

function compileMount(
  findings: Findings,
  path: string,
  mount: IVolumeMount,
  source: Source,
): MountSpec {
  const { mountPath, subPath, subPathExpr, mountPropagation = "None", recursiveReadOnly } = mount;
  const subpath = subPath || subPathExpr;
  const propagation = propagations[mountPropagation];
  const canPropagate = source.kind !== "volume" && source.kind !== "image";
  if (propagation && !canPropagate)
    findings.warn(`${path}.mountPropagation`, "has no effect on this type of volume");
  return {
    ...source,
    target: toAbsolutePath(mountPath),
    readOnly: mount.readOnly === true || source.readOnly === true,
    ...(subpath && { subpath }),
    ...(subPathExpr && { expandsSubpath: true }),
    ...(canPropagate && propagation && { propagation }),
    ...(canPropagate && recursiveReadOnly === "Enabled" && { recursive: "readonly" }),
  };
}

function compileSource(
  name: string,
  { spec, path, owner, namespace, findings }: PodContext,
): Source | undefined {
  const templates = (owner as IStatefulSet).spec?.volumeClaimTemplates ?? [];
  if (templates.some(({ metadata }) => metadata?.name === name))
    return { kind: "claim", source: name, isPerSlot: true };
  const index = spec.volumes?.findIndex((each) => each.name === name) ?? -1;
  const at = `${path}.volumes[${index}]`;
  const {
    emptyDir,
    ephemeral,
    hostPath,
    image,
    nfs,
    persistentVolumeClaim: claim,
  } = spec.volumes?.[index] ?? {};
  if (claim) return { kind: "claim", source: claim.claimName, readOnly: claim.readOnly === true };
  if (hostPath) return compileHostPath(findings, `${at}.hostPath`, hostPath);
  if (nfs) return { ...compileNfs(findings, `${at}.nfs`, nfs, `${namespace}_nfs`), noCopy: true };
  if (image) {
    if (!image.reference) findings.required(`${at}.image.reference`);
    return { kind: "image", source: image.reference, readOnly: true };
  }
  const { storageClassName, volumeName, selector } = ephemeral?.volumeClaimTemplate?.spec ?? {};
  if (storageClassName || volumeName || selector)
    findings.warn(
      `${at}.ephemeral`,
      "is a directory on the node's disk, whatever class or volume it asks for",
    );
  if (!emptyDir && !ephemeral) return undefined;
  return { kind: "scratch", source: name, ...compileMedium(findings, `${at}.emptyDir`, emptyDir) };
}

function compileMedium(
  findings: Findings,
  path: string,
  { medium, sizeLimit }: IEmptyDirVolumeSource = {},
): Partial<MountSpec> {
  const sizeBytes = Math.min(Math.ceil(parseQuantity(sizeLimit) ?? 0), Number.MAX_SAFE_INTEGER);
  if (medium === "Memory") return { isInMemory: true, ...(sizeBytes > 0 && { sizeBytes }) };
  if (sizeBytes > 0) findings.warn(`${path}.sizeLimit`, "is enforced only with the medium Memory");
  return {};
}
