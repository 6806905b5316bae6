// Validates a PersistentVolume, and compiles it to its record.

import type { IPersistentVolume } from "kubernetes-models/v1/PersistentVolume";
import type { Protection } from "../../../model/spec/storage/protection-spec.ts";
import { withRequestedSize } from "../../../model/state/claims/claim-size.ts";
import { boundClaimOf, isProvisional } from "../../../model/state/claims/claims.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { hasRecord, recordsOf } from "../../../model/state/objects/stored-object.ts";
import type { Findings } from "../findings.ts";
import { nameOf } from "../object.ts";
import { toNodeSelector } from "../pods/compile-placement.ts";
import { checkChoice, itemsAt } from "../pods/validate/checks.ts";
import { checkNodeTerm } from "../pods/validate/placement.ts";
import { checkStorage } from "../pods/validate/volumes.ts";
import type { RequestContext, WriteContext } from "../resource.ts";
import { bytesOf, changedFields, checkSize, checkStorageSpec, classNameOf } from "./common.ts";
import { compileVolumeProtection } from "./protection.ts";
import { compileHostPath, compileNfs, compilePlugin } from "./sources.ts";

type VolumeRecord = RecordOf<"volume">;
type Context = WriteContext<IPersistentVolume>;

/** The verdicts refuse all others. */
const sources = ["hostPath", "nfs", "local", "csi"] as const;

export function validateVolume(
  { spec = {} }: IPersistentVolume,
  { findings, previous }: Context,
): void {
  const { local, csi, nodeAffinity } = spec;
  checkStorageSpec(findings, "spec", spec);
  checkSize(findings, spec.capacity ? "spec.capacity[storage]" : "spec.capacity", spec.capacity);
  findings.oneOf("spec.persistentVolumeReclaimPolicy", spec.persistentVolumeReclaimPolicy, [
    "Delete",
    "Recycle",
    "Retain",
  ]);
  if (sources.some((source) => source in spec)) {
    const { hostPath, nfs } = checkChoice(findings, "spec", spec, sources);
    checkStorage(findings, "spec", { ...(hostPath && { hostPath }), ...(nfs && { nfs }) });
  }
  if (local && !local.path) findings.required("spec.local.path");
  else if (local?.path.split("/").includes(".."))
    findings.invalid("spec.local.path", local.path, 'use a path without ".."');
  if (local && !nodeAffinity)
    findings.required("spec.nodeAffinity", "select the node that has the path");
  if (csi && !csi.driver) findings.required("spec.csi.driver");
  const terms = itemsAt(
    "spec.nodeAffinity.required.nodeSelectorTerms",
    nodeAffinity?.required?.nodeSelectorTerms,
  );
  if (nodeAffinity && terms.length === 0) findings.required("spec.nodeAffinity.required");
  for (const [path, term] of terms) checkNodeTerm(findings, path, term);
  if (previous?.spec === undefined) return;
  const remedy = "it cannot be changed. Create another volume";
  if (changedFields(previous.spec, spec, sources).length > 0)
    findings.forbidden("spec.persistentvolumesource", remedy);
  if (previous.spec.nodeAffinity && changedFields(previous.spec, spec, ["nodeAffinity"]).length > 0)
    findings.invalid("nodeAffinity", nodeAffinity, remedy);
}

export function compileVolume(volume: IPersistentVolume, context: Context): VolumeRecord {
  const { findings, stored } = context;
  const {
    capacity,
    accessModes = [],
    nodeAffinity,
    persistentVolumeReclaimPolicy: policy,
    claimRef,
  } = volume.spec ?? {};
  const before = hasRecord(stored, "volume") ? stored.record : undefined;
  const className = classNameOf(volume) ?? "";
  const deletesData = policy === "Delete" && before?.provisioner !== undefined;
  if (policy !== "Retain" && !deletesData)
    findings.warn(
      "spec.persistentVolumeReclaimPolicy",
      "the data is retained: Skein deletes only volumes that it has provisioned, and recycles none",
    );
  if (!before && !claimRef && className === "")
    findings.warn(
      "spec.storageClassName",
      'without a class, only a claim with volumeName or storageClassName "" gets this volume. Others use the default class',
    );
  if (!before && !claimRef) warnOfEarlierClaims("spec.storageClassName", className, context);
  const { mount, ignoresFsGroup } = before?.provisioner ? before : compileSource(volume, findings);
  return {
    type: "volume",
    bytes: bytesOf(capacity),
    accessModes,
    className,
    mount,
    ignoresFsGroup,
    nodes: nodeAffinity?.required?.nodeSelectorTerms.map(toNodeSelector) ?? before?.nodes,
    provisioner: before?.provisioner,
    usedOn: before?.usedOn,
    ...(deletesData && { deletesData }),
    ...compileClaimRef(volume, context),
    ...compileProtection(volume, mount, context),
  };
}

function compileProtection(
  { metadata, spec }: IPersistentVolume,
  mount: VolumeRecord["mount"],
  context: Context,
): Protection {
  const { findings, stored } = context;
  const path = "metadata.annotations";
  const before = hasRecord(stored, "volume") ? stored.record : undefined;
  const after = compileVolumeProtection(metadata?.annotations ?? {}, context);
  if (
    (after.replication ?? after.backup) &&
    (mount.kind !== "volume" || mount.driver || mount.isShared)
  )
    findings.forbidden(
      path,
      "a host path, NFS or plugin volume cannot have copies, snapshots or backups. Use a volume of the provisioner skein/local",
    );
  if (before && !before.replication && after.replication)
    findings.warn(path, "existing data is copied into a pool, which stops its pods once");
  if (after.replication === undefined) return after;
  const bytes = sizeToReserve(bytesOf(spec?.capacity), context);
  return { ...after, replication: withRequestedSize(after.replication, bytes) };
}

/** A change to a pooled volume keeps its size, unless it is to the capacity. */
function sizeToReserve(capacityBytes: number, { stored, view }: Context): number {
  if (!hasRecord(stored, "volume") || stored.record.bytes !== capacityBytes) return capacityBytes;
  const { replication } = stored.record;
  if (replication !== undefined) return replication.sizeBytes ?? 0;
  return boundClaimOf(view.state, stored)?.record.bytes ?? capacityBytes;
}

/** A manifest that does not know of the binding leaves it in place. */
function compileClaimRef(
  { spec }: IPersistentVolume,
  { stored, view }: Context,
): Partial<VolumeRecord> {
  const { namespace = "", name = "", uid } = spec?.claimRef ?? {};
  const claim = name ? { namespace, name, ...(uid && { uid }) } : undefined;
  if (!hasRecord(stored, "volume")) return { claim };
  const { claim: before, isReleased } = stored.record;
  const isSame = before?.namespace === namespace && before.name === name;
  const isKept = boundClaimOf(view.state, stored) ? isSame || !claim : isSame && before.uid === uid;
  return isKept ? { claim: before, isReleased } : { claim };
}

function compileSource(
  volume: IPersistentVolume,
  findings: Findings,
): Pick<VolumeRecord, "mount" | "ignoresFsGroup"> {
  const { hostPath, local, nfs, csi, mountOptions: options, nodeAffinity } = volume.spec ?? {};
  if (nfs) {
    const prefix = `pv-${nameOf(volume).slice(0, 200)}`;
    return {
      mount: compileNfs(findings, "spec.nfs", { ...nfs, options }, prefix),
      ignoresFsGroup: true,
    };
  }
  if (options) findings.warn("spec.mountOptions", "applies only to NFS");
  if (local)
    return { mount: compileHostPath(findings, "spec.local", { ...local, type: "Directory" }) };
  if (hostPath) {
    // Without an affinity, a path that another node has is used there instead of being created.
    const creates = nodeAffinity && !hostPath.type && ({ createsSource: true } as const);
    return {
      mount: { ...compileHostPath(findings, "spec.hostPath", hostPath), ...creates },
      ignoresFsGroup: true,
    };
  }
  const { volumeHandle: source = "", volumeAttributes, readOnly = false } = csi ?? {};
  if (!csi) findings.required("spec", `set one of ${sources.join(", ")}`);
  else if (!/^\w[\w.-]{1,254}$/.test(source))
    findings.invalid("spec.csi.volumeHandle", source, "use the name of a Docker volume");
  const plugin =
    volumeAttributes && compilePlugin(findings, "spec.csi.volumeAttributes", volumeAttributes);
  return { mount: { kind: "volume", source, readOnly, ...plugin } };
}

/** Names the claims for which a class, or a volume of it, comes too late. */
export function warnOfEarlierClaims(
  path: string,
  className: string,
  { view: { state }, findings }: RequestContext,
): void {
  for (const volume of recordsOf(state, "volume").values()) {
    const { record } = volume;
    if (record.provisioner !== "built-in" || record.className !== className) continue;
    const claim = boundClaimOf(state, volume);
    if (claim && !isProvisional(state, volume))
      findings.warn(
        path,
        `the claim ${claim.namespace}/${claim.name} of this class already has data in the local volume ${record.mount.source}, and keeps using that`,
      );
  }
}
