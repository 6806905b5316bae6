// The PersistentVolumeClaim kind.

import type { IPersistentVolumeClaim } from "kubernetes-models/v1/PersistentVolumeClaim";
import { isSharedVolume } from "../../../model/spec/index.ts";
import {
  describeMissingClass,
  explainUnbound,
  isClassMissing,
} from "../../../model/state/claims/bind-claims.ts";
import {
  boundVolumeOf,
  builtInClass,
  claimKind,
  classOfClaim,
  defaultClassOf,
  findClass,
  staticVolumesOfClass,
} from "../../../model/state/claims/claims.ts";
import { describeLoss } from "../../../model/state/index.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { hasRecord, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { checkRanges } from "../admission/limit-range.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { namespaceOf } from "../object.ts";
import type { RequestContext, Resource, View, WriteContext } from "../resource.ts";
import { checkSelector, toSelector } from "../selectors.ts";
import { compileClaimCoverage, refuseProtectionAnnotations } from "./claim-annotations.ts";
import {
  bytesOf,
  changedFields,
  checkSize,
  checkStorageSpec,
  classNameOf,
  formatAccessModes,
  formatPhase,
  toCapacity,
} from "./common.ts";

type ClaimTemplate = Pick<IPersistentVolumeClaim, "metadata" | "spec">;

export const claimResource: Resource<IPersistentVolumeClaim> = {
  group: "",
  version: "v1",
  kind: claimKind,
  plural: "persistentvolumeclaims",
  shortNames: ["pvc"],
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Status", cell: formatPhase },
    { name: "Volume", cell: ({ spec }) => spec?.volumeName ?? "" },
    { name: "Capacity", cell: ({ status }) => status?.capacity?.["storage"] ?? "" },
    { name: "Access Modes", cell: ({ status }) => formatAccessModes(status?.accessModes) },
    { name: "StorageClass", cell: (claim) => classNameOf(claim) ?? "" },
    {
      name: "VolumeAttributesClass",
      cell: ({ spec }) => spec?.volumeAttributesClassName ?? "<unset>",
    },
    ageColumn,
    { name: "VolumeMode", isWide: true, cell: ({ spec }) => spec?.volumeMode ?? "" },
  ],
  stored: {
    setDefaults(claim) {
      claim.spec = { volumeMode: "Filesystem", ...claim.spec };
    },
    validate,
    compile,
    present,
    inputs: (stored, view) => Object.values(bindingOf(stored, view)),
  },
};

export function checkClaim(
  findings: Findings,
  path: string,
  { metadata, spec = {} }: ClaimTemplate,
  previous: ClaimTemplate | undefined,
): void {
  refuseProtectionAnnotations(findings, metadata?.annotations, previous?.metadata?.annotations);
  checkStorageSpec(findings, path, spec);
  checkSelector(findings, `${path}.selector`, spec.selector);
  checkSize(findings, `${path}.resources[storage]`, spec.resources?.requests);
}

function validate(
  claim: IPersistentVolumeClaim,
  { findings, previous, view }: WriteContext<IPersistentVolumeClaim>,
) {
  checkClaim(findings, "spec", claim, previous);
  const bytes = bytesOf(claim.spec?.resources?.requests);
  if (bytes !== bytesOf(previous?.spec?.resources?.requests))
    checkRanges(
      { view, findings, namespace: namespaceOf(claim) },
      claimKind,
      "spec.resources",
      () => bytes,
    );
  if (previous === undefined) return;
  const [before, after] = [previous.spec ?? {}, claim.spec ?? {}];
  // The binding sets these two, so a manifest need not repeat them.
  const bound = (["volumeName", "storageClassName"] as const).filter(
    (field) => field in before && field in after,
  );
  const changed = changedFields(before, after, ["accessModes", "selector", "volumeMode", ...bound]);
  // A claim that waits for its volume would otherwise get an empty one.
  if (previous.status?.phase === "Pending" && before.volumeName && !after.volumeName)
    changed.push("volumeName");
  if (changed.length > 0)
    findings.forbidden("spec", `${changed.join(", ")} cannot be changed. Create another claim`);
  else if (bytesOf(after.resources?.requests) < bytesOf(before.resources?.requests))
    findings.forbidden("spec.resources.requests.storage", "a claim cannot shrink. Keep its size");
}

function compile(claim: IPersistentVolumeClaim, context: WriteContext<IPersistentVolumeClaim>) {
  const record = compileRecord(claim, context);
  const { stored, caller, findings } = context;
  const earlier = hasRecord(stored, "claim") ? stored.record.coverage?.before : undefined;
  // The right to edit claims must not amount to the right to exec into their pods.
  if (caller.pod && record.coverage?.before && !sameValue(record.coverage.before, earlier))
    findings.forbidden(
      "metadata.annotations[skein/backupBefore]",
      "a pod cannot set a command that runs in other pods. Use a deploy token",
    );
  return { record };
}

function compileRecord(
  claim: IPersistentVolumeClaim,
  context: WriteContext<IPersistentVolumeClaim>,
) {
  const { stored, view } = context;
  if (!hasRecord(stored, "claim")) return compileClaim("spec", claim, context);
  // What the binding has filled in must not become part of the request.
  const { volumeName } = boundVolumeOf(view.state, stored) ? stored.record : (claim.spec ?? {});
  return {
    ...compileClaim("spec", claim, context, stored.record),
    className: stored.record.className,
    volumeName,
  };
}

/** It is trusted as long as only admins have written it. */
export function compileClaim(
  path: string,
  claim: ClaimTemplate,
  context: RequestContext,
  before?: RecordOf<"claim">,
): RecordOf<"claim"> {
  const { accessModes = [], resources, selector, volumeName } = claim.spec ?? {};
  const requirements = toSelector(selector ?? {});
  const isTrusted = context.caller.grant.role === "admin" && (!before || before.isTrusted);
  const coverage = compileClaimCoverage(claim.metadata?.annotations ?? {}, context);
  const record: RecordOf<"claim"> = {
    type: "claim",
    bytes: bytesOf(resources?.requests),
    accessModes,
    className: classNameOf(claim),
    ...(volumeName && { volumeName }),
    ...(requirements.length > 0 && { selector: requirements }),
    ...(isTrusted && { isTrusted }),
    ...(coverage && { coverage }),
  };
  if (!before && !volumeName && !record.selector) warnOfLocalVolume(path, record, context);
  return record;
}

function warnOfLocalVolume(
  path: string,
  record: RecordOf<"claim">,
  { findings, view: { state } }: RequestContext,
) {
  const { className = defaultClassOf(state), accessModes } = record;
  if (className === "" || staticVolumesOfClass(state, className).length > 0) return;
  if (isClassMissing(state, className)) {
    findings.warn(
      `${path}.storageClassName`,
      `the claim waits: ${describeMissingClass(className)}`,
    );
    return;
  }
  const known = findClass(state, className);
  if (!known && className !== builtInClass)
    findings.warn(
      `${path}.storageClassName`,
      `there is no class ${className}. The claim gets a volume on one node's disk, unless that class or a PersistentVolume of it is created before the first use`,
    );
  const isLocal = !known || (known.provisions && !isSharedVolume(known.provisions));
  if (isLocal && accessModes.some((mode) => mode.endsWith("Many")))
    findings.warn(
      `${path}.accessModes`,
      "the volume is on one node, so all its pods run there. To spread them, use an NFS class",
    );
}

function bindingOf(stored: StoredObject, { state }: View) {
  if (!hasRecord(stored, "claim")) return {};
  const volume = boundVolumeOf(state, stored);
  const { volumeName } = stored.record;
  const className = classOfClaim(state, stored);
  if (volume === undefined)
    return { className, volumeName, problem: explainUnbound(state, stored) };
  const { source } = volume.record.mount;
  const lost = state.storage
    ?.get(source)
    ?.locations.find((each) => each.lost && (each.volume ?? volume.name) === volume.name);
  const problem = lost && `${describeLoss(state, source, lost)}. See: skein volume locations`;
  return { className, volumeName: volume.name, problem, offer: volume.record };
}

function present(
  claim: IPersistentVolumeClaim,
  stored: StoredObject,
  view: View,
): IPersistentVolumeClaim {
  const { className = "", volumeName, problem, offer } = bindingOf(stored, view);
  const { volumeName: _outdated, ...spec } = claim.spec ?? {};
  const phase = offer ? (problem ? "Lost" : "Bound") : "Pending";
  const bytes = offer?.provisioner ? bytesOf(spec.resources?.requests) : 0;
  return {
    ...claim,
    spec: { ...spec, storageClassName: className, ...(volumeName && { volumeName }) },
    status: {
      phase,
      ...(offer && {
        accessModes: offer.accessModes,
        capacity: toCapacity(Math.max(bytes, offer.bytes)),
      }),
      ...(problem && {
        conditions: [{ type: "Unavailable", status: "True", reason: phase, message: problem }],
      }),
    },
  };
}
