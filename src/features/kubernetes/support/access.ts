import { alerts, type Verdicts, warns, works } from "./verdict.ts";

export const accessVerdicts: Verdicts = {
  ...works("ServiceAccount", "automountServiceAccountToken imagePullSecrets"),
  ...warns("ServiceAccount", "secrets", "has no effect"),
  ...works("Role", "rules"),
  ...works("ClusterRole", "rules"),
  ...alerts("ClusterRole", "aggregationRule", "has no effect. List the rules in the role"),
  ...works("PolicyRule", "apiGroups nonResourceURLs resourceNames resources verbs"),
  ...works("RoleBinding", "roleRef subjects"),
  ...works("ClusterRoleBinding", "roleRef subjects"),
  ...works("RoleRef", "apiGroup kind name"),
  ...works("Subject", "apiGroup kind name namespace"),
};
