// Compiles a StatefulSet's claim templates, from which the state machine makes each slot's claims.

import type { IStatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import { claimKind, maxClaimsPerSet } from "../../../model/state/claims/claims.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import { checkLabels, checkName } from "../names.ts";
import type { WriteContext } from "../resource.ts";
import { checkClaim, compileClaim } from "./claim.ts";

export function setClaimDefaults(spec: NonNullable<IStatefulSet["spec"]>): void {
  spec.persistentVolumeClaimRetentionPolicy = {
    whenDeleted: "Retain",
    whenScaled: "Retain",
    ...spec.persistentVolumeClaimRetentionPolicy,
  };
  for (const template of spec.volumeClaimTemplates ?? []) {
    Object.assign(template, { apiVersion: "v1", kind: claimKind });
    template.spec = { volumeMode: "Filesystem", ...template.spec };
    template.status = { phase: "Pending", ...template.status };
  }
}

export function compileClaimTemplates(
  { spec }: IStatefulSet,
  context: WriteContext<IStatefulSet>,
): RecordOf<"claim-set"> | undefined {
  if (!spec?.volumeClaimTemplates?.length) return undefined;
  const { findings, stored, previous, encode } = context;
  if ((spec.replicas ?? 1) * spec.volumeClaimTemplates.length > maxClaimsPerSet)
    findings.forbidden(
      "spec.replicas",
      `a StatefulSet gets at most ${maxClaimsPerSet} claims. Split it`,
    );
  const before = hasRecord(stored, "claim-set") ? stored.record.templates : [];
  const templates = spec.volumeClaimTemplates.map((template, i) => {
    const path = `spec.volumeClaimTemplates[${i}]`;
    const { name = "", labels, annotations } = template.metadata ?? {};
    checkName(findings, `${path}.metadata.name`, name, "dnsSubdomain");
    checkLabels(findings, `${path}.metadata.labels`, labels);
    checkClaim(findings, `${path}.spec`, template, previous?.spec?.volumeClaimTemplates?.[i]);
    const document = {
      apiVersion: "v1",
      kind: claimKind,
      metadata: { ...(annotations && { annotations }) },
      spec: template.spec,
    };
    return {
      name,
      labels: { ...labels, ...spec.selector.matchLabels },
      body: encode(document),
      record: compileClaim(`${path}.spec`, template, context, before[i]?.record),
    };
  });
  const { whenDeleted, whenScaled } = spec.persistentVolumeClaimRetentionPolicy ?? {};
  return {
    type: "claim-set",
    templates,
    ...(whenDeleted === "Delete" && { deletesWithService: true }),
    ...(whenScaled === "Delete" && { deletesOnScaleDown: true }),
  };
}
