import { refused, type Verdicts, works } from "./verdict.ts";

export const clusterVerdicts: Verdicts = {
  ...works("Namespace", "spec"),
  ...works("NamespaceSpec", "finalizers", "always `kubernetes`"),
  ...works("Lease", "spec"),
  ...works(
    "LeaseSpec",
    "acquireTime holderIdentity leaseDurationSeconds leaseTransitions renewTime",
  ),
  ...refused(
    "LeaseSpec",
    "preferredHolder strategy",
    "there is no coordinated leader election. Remove this field",
  ),
  ...works("ResourceQuota", "spec"),
  ...works(
    "ResourceQuotaSpec",
    "hard",
    "Any resource that pods declare, claims by class, and object counts",
  ),
  ...works("LimitRangeSpec", "limits", "Applied when a pod template or claim is written"),
  ...works("LimitRangeItem", "type min max default defaultRequest maxLimitRequestRatio"),
  ...refused(
    "ResourceQuotaSpec",
    "scopes scopeSelector",
    "a quota covers its whole namespace. Remove this field",
  ),
};
