import { refused, type Verdicts, works } from "./verdict.ts";

export const clusterVerdicts: Verdicts = {
  ...works("Namespace", "spec"),
  ...works("NamespaceSpec", "finalizers", "always `kubernetes`"),
  ...works("ResourceQuota", "spec"),
  ...works("ResourceQuotaSpec", "hard", "pods, and requests of CPU and memory"),
  ...refused(
    "ResourceQuotaSpec",
    "scopes scopeSelector",
    "a quota covers its whole namespace. Remove this field",
  ),
};
