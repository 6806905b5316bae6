import { apiAudiences } from "../../../node/pki/pod-tokens.ts";
import { alerts, refused, type Verdicts, warns, works } from "./verdict.ts";

export const valueVerdicts: Verdicts = {
  ...works("ConfigMap", "binaryData data immutable"),
  ...works("Secret", "data immutable stringData"),
  ...works("Secret", "type", "No token is added to a `kubernetes.io/service-account-token`"),

  ...works(
    "PodSpec",
    "automountServiceAccountToken enableServiceLinks imagePullSecrets serviceAccount serviceAccountName",
  ),
  ...works("LocalObjectReference", "name"),
  ...works("Container", "env envFrom"),
  ...works("EnvVar", "name value valueFrom"),
  ...works("EnvVarSource", "configMapKeyRef fieldRef resourceFieldRef secretKeyRef"),
  ...refused(
    "EnvVarSource",
    "fileKeyRef",
    "Skein reads no variables from a pod's files. Read the file in the container's command",
  ),
  ...works("EnvFromSource", "configMapRef prefix secretRef"),
  ...works("ConfigMapEnvSource", "name optional"),
  ...works("SecretEnvSource", "name optional"),
  ...works("ConfigMapKeySelector", "key name optional"),
  ...works("SecretKeySelector", "key name optional"),
  ...works("ObjectFieldSelector", "apiVersion fieldPath"),
  ...works("ResourceFieldSelector", "containerName divisor resource"),

  ...works("Volume", "configMap downwardAPI projected secret"),
  ...works("ConfigMapVolumeSource", "defaultMode items name optional"),
  ...works("SecretVolumeSource", "defaultMode items optional secretName"),
  ...works("DownwardAPIVolumeSource", "defaultMode items"),
  ...works("DownwardAPIVolumeFile", "fieldRef mode path resourceFieldRef"),
  ...works("KeyToPath", "key mode path"),
  ...works("ProjectedVolumeSource", "defaultMode sources"),
  ...works("VolumeProjection", "configMap downwardAPI secret serviceAccountToken"),
  ...refused(
    "VolumeProjection",
    "clusterTrustBundle podCertificate",
    "Skein has no certificate API. Project a ConfigMap or Secret",
  ),
  ...works("ConfigMapProjection", "items name optional"),
  ...works("SecretProjection", "items name optional"),
  ...works("DownwardAPIProjection", "items"),
  ...works("ServiceAccountTokenProjection", "path"),
  ...alerts(
    "ServiceAccountTokenProjection",
    "audience",
    "no other service can verify this token: Skein serves neither TokenReview nor OIDC discovery",
    apiAudiences,
  ),
  ...warns(
    "ServiceAccountTokenProjection",
    "expirationSeconds",
    "has no effect: the token ends with its pod",
    [3_600, 3_607],
  ),
};
