import { refused, type Verdicts, warns, works } from "./verdict.ts";

const replicated = "replicas selector template minReadySeconds";
const historyNote = "At most 20 revisions are kept";

export const workloadVerdicts: Verdicts = {
  ...works("DeploymentSpec", `${replicated} strategy paused progressDeadlineSeconds`),
  ...works("DeploymentSpec", "revisionHistoryLimit", historyNote),
  ...works("DeploymentStrategy", "type rollingUpdate"),
  ...works("RollingUpdateDeployment", "maxSurge maxUnavailable"),
  ...works("ReplicaSetSpec", replicated),
  ...works("ReplicationControllerSpec", replicated),
  ...works(
    "StatefulSetSpec",
    `${replicated} serviceName podManagementPolicy updateStrategy ordinals`,
  ),
  ...works("StatefulSetSpec", "revisionHistoryLimit", historyNote),
  ...works("StatefulSetOrdinals", "start", "Changing it replaces all pods"),
  ...works("StatefulSetUpdateStrategy", "type rollingUpdate"),
  ...works("RollingUpdateStatefulSetStrategy", "partition"),
  ...warns(
    "RollingUpdateStatefulSetStrategy",
    "maxUnavailable",
    "pods are updated one at a time",
    [1],
  ),
  ...works("DaemonSetSpec", "selector template minReadySeconds updateStrategy"),
  ...works("DaemonSetSpec", "revisionHistoryLimit", historyNote),
  ...works("DaemonSetUpdateStrategy", "type rollingUpdate"),
  ...works("RollingUpdateDaemonSet", "maxSurge maxUnavailable"),

  ...works("JobSpec", "template selector manualSelector parallelism completionMode suspend"),
  ...works("JobSpec", "backoffLimit activeDeadlineSeconds ttlSecondsAfterFinished"),
  ...works("JobSpec", "completions", "It is at least 1, and cannot change"),
  ...refused(
    "JobSpec",
    "podFailurePolicy",
    "every failure would be retried up to backoffLimit. Remove it, and set backoffLimit to 0 if the Job must not run again",
  ),
  ...refused(
    "JobSpec",
    "podReplacementPolicy",
    "a deleted pod may be replaced before it has exited. Remove it",
    ["TerminatingOrFailed"],
  ),
  ...refused(
    "JobSpec",
    "backoffLimitPerIndex maxFailedIndexes",
    "failures are counted for the whole Job. Use backoffLimit",
    [],
  ),
  ...refused("JobSpec", "successPolicy", "a Job succeeds only with all its completions. Remove it"),
  ...refused("JobSpec", "managedBy", "Skein runs every Job itself. Remove it", [
    "kubernetes.io/job-controller",
  ]),
  ...works("CronJobSpec", "jobTemplate timeZone concurrencyPolicy suspend startingDeadlineSeconds"),
  ...works("CronJobSpec", "successfulJobsHistoryLimit failedJobsHistoryLimit"),
  ...works("CronJobSpec", "schedule", "`@every` is refused"),

  ...works("PodSpec", "containers initContainers restartPolicy terminationGracePeriodSeconds"),
  ...works("PodSpec", "hostname subdomain os"),
  ...refused("PodOS", "name", "all nodes run Linux. Use a Linux image", ["linux"]),
  ...refused(
    "PodSpec",
    "ephemeralContainers",
    "a running pod cannot get more containers. Use kubectl exec, or kubectl debug --copy-to",
  ),
  ...refused(
    "PodSpec",
    "resourceClaims",
    "Skein has no resource drivers. Ask for devices in resources.limits",
  ),
  ...refused("PodSpec", "resources", "limits hold only for containers. Set them on each container"),
  ...warns("PodSpec", "overhead", "only the containers' requests are reserved"),
  ...warns(
    "PodSpec",
    "readinessGates",
    "no controller sets these conditions, so only probes decide readiness",
  ),
  ...works("Container", "name image command args workingDir ports resources stdin tty"),
  ...works(
    "Container",
    "imagePullPolicy",
    "`Always` resolves the tag for each revision, not for each pod",
  ),
  ...warns("Container", "resizePolicy", "changing resources replaces the pod"),
  ...works("ContainerPort", "name containerPort hostPort hostIP"),
  ...refused("ContainerPort", "protocol", "SCTP is not forwarded. Use TCP or UDP", ["TCP", "UDP"]),
  ...works(
    "ResourceRequirements",
    "limits requests",
    "`ephemeral-storage` and huge pages warn. GPUs are shared",
  ),
  ...refused(
    "ResourceRequirements",
    "claims",
    "Skein has no resource drivers. Ask for devices in limits",
  ),
};
