import { refused, type Verdicts, warns, works } from "./verdict.ts";

const driverVolumes =
  "awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume";
const noDrivers =
  "Skein runs no CSI or cloud volume drivers. Use a claim of a local, NFS or Docker volume plugin class";
const noBlocks = "Skein has no raw block volumes. Mount a file system";
const noAttributes = "has no effect: Skein has no volume attributes classes";
const noFormatting = "has no effect: Skein formats no devices";

export const storageVerdicts: Verdicts = {
  ...works("PodSpec", "volumes"),
  ...works("PodSecurityContext", "fsGroup fsGroupChangePolicy"),
  ...works("Container", "volumeMounts"),
  ...refused("Container", "volumeDevices", noBlocks),
  ...works("VolumeMount", "name mountPath readOnly subPath subPathExpr"),
  ...works("VolumeMount", "mountPropagation", "For host paths and emptyDir"),
  ...works("VolumeMount", "recursiveReadOnly", "Needs Docker 25"),
  ...works("Volume", "name emptyDir nfs persistentVolumeClaim"),
  ...works("Volume", "hostPath", "A writable data directory ties its replica to the node"),
  ...works("Volume", "image", "Needs Docker 28"),
  ...works("Volume", "ephemeral", "Like emptyDir: no claim is created"),
  ...refused("Volume", `csi ${driverVolumes}`, noDrivers),
  ...refused(
    "Volume",
    "gitRepo",
    "Skein clones no repositories. Clone into an emptyDir in an init container",
  ),
  ...refused("EmptyDirVolumeSource", "medium", "Skein has no huge pages. Use Memory, or omit it", [
    "Memory",
  ]),
  ...works("EmptyDirVolumeSource", "sizeLimit", "Enforced only in memory"),
  ...works("EphemeralVolumeSource", "volumeClaimTemplate"),
  ...works("HostPathVolumeSource", "path type"),
  ...works("ImageVolumeSource", "reference"),
  ...warns(
    "ImageVolumeSource",
    "pullPolicy",
    "has no effect: the image is pulled if a node lacks it",
    ["IfNotPresent"],
  ),
  ...works("NFSVolumeSource", "server path readOnly"),
  ...works("PersistentVolumeClaimVolumeSource", "claimName readOnly"),

  ...works("StatefulSetSpec", "volumeClaimTemplates persistentVolumeClaimRetentionPolicy"),
  ...works("StatefulSetPersistentVolumeClaimRetentionPolicy", "whenDeleted whenScaled"),
  ...works(
    "PersistentVolumeClaimSpec",
    "accessModes resources selector storageClassName volumeName",
  ),
  ...refused(
    "PersistentVolumeClaimSpec",
    "dataSource dataSourceRef",
    "a claim cannot be filled from another object. Create an empty claim, and import an archive into its volume",
  ),
  ...refused("PersistentVolumeClaimSpec", "volumeMode", noBlocks, ["Filesystem"]),
  ...warns("PersistentVolumeClaimSpec", "volumeAttributesClassName", noAttributes),
  ...works("VolumeResourceRequirements", "requests", "Selects a volume. The size is not enforced"),
  ...warns("VolumeResourceRequirements", "limits", "has no effect: sizes are not enforced"),

  ...works(
    "PersistentVolumeSpec",
    "accessModes capacity claimRef hostPath local nfs nodeAffinity storageClassName",
  ),
  ...works("PersistentVolumeSpec", "csi", "The driver `skein` names a Docker volume"),
  ...works("PersistentVolumeSpec", "mountOptions", "For NFS"),
  ...works(
    "PersistentVolumeSpec",
    "persistentVolumeReclaimPolicy",
    "Only provisioned volumes are deleted",
  ),
  ...refused("PersistentVolumeSpec", driverVolumes, noDrivers),
  ...refused("PersistentVolumeSpec", "volumeMode", noBlocks, ["Filesystem"]),
  ...warns("PersistentVolumeSpec", "volumeAttributesClassName", noAttributes),
  ...works("VolumeNodeAffinity", "required"),
  ...works("ObjectReference", "apiVersion kind namespace name uid resourceVersion fieldPath"),
  ...works("LocalVolumeSource", "path"),
  ...warns("LocalVolumeSource", "fsType", noFormatting),
  ...works("CSIPersistentVolumeSource", "volumeHandle volumeAttributes readOnly"),
  ...refused("CSIPersistentVolumeSource", "driver", noDrivers, ["skein"]),
  ...warns("CSIPersistentVolumeSource", "fsType", noFormatting),
  ...refused(
    "CSIPersistentVolumeSource",
    "controllerExpandSecretRef controllerPublishSecretRef nodeExpandSecretRef nodePublishSecretRef nodeStageSecretRef",
    noDrivers,
  ),

  ...works("StorageClass", "provisioner", "Local, NFS, a Docker volume plugin, or none"),
  ...works("StorageClass", "reclaimPolicy allowedTopologies"),
  ...works("StorageClass", "parameters", "With `skein/local`: copies, snapshots and backups"),
  ...works("StorageClass", "mountOptions", "For NFS"),
  ...works("StorageClass", "allowVolumeExpansion", "Every claim may grow"),
  ...works(
    "StorageClass",
    "volumeBindingMode",
    "A claim is bound at once, and placed by its first pod",
  ),
  ...works("TopologySelectorTerm", "matchLabelExpressions"),
  ...works("TopologySelectorLabelRequirement", "key values"),
};
