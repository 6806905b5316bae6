/** The replicated state, the commands that change it, and the observed state that nodes report. */

export { isAlike } from "./alike.ts";
export {
  type Asked,
  askerOf,
  authorOf,
  endOfAccess,
  type Grant,
  grantOf,
  roles,
  type TokenRefusal,
  tokenIdOf,
} from "./authority.ts";
export {
  type ClusterNode,
  type ClusterState,
  compareText,
  defaultMaxVoters,
  effectiveLabels,
  emptyClusterState,
  keyOf,
  type ListeningPorts,
  type PauseCause,
  type Quota,
  type RevisionRecord,
  type RolloutState,
  rolloutOf,
  type Service,
  type Token,
  type Traffic,
  tasksOf,
  templateOf,
} from "./cluster-state.ts";
export {
  type Asker,
  askerSchema,
  type Deed,
  type DeedCommand,
  deedCommandSchema,
  detailsSchema,
  maxDetailLength,
  maxDetails,
} from "./deed.ts";
export { apply } from "./fsm/apply.ts";
export { servicesIn } from "./fsm/apply-namespaces.ts";
export { refusalOf } from "./fsm/apply-nodes.ts";
export { earlierRevisions } from "./fsm/apply-rollback.ts";
export { claimedRecord } from "./fsm/apply-storage.ts";
export {
  type AppliedEntry,
  ClusterStore,
  type StoreWitness,
  unknownOutcome,
} from "./fsm/cluster-store.ts";
export type {
  Command,
  ExpectedVersions,
  Outcome,
  RejectionCode,
  RolloutChange,
  TrafficMove,
} from "./fsm/command.ts";
export { decodeCommand, encodeCommand } from "./fsm/command-codec.ts";
export {
  httpsRules,
  imageRules,
  knownRules,
  membersWithout,
  namesRules,
  rolesRules,
  rulesOf,
  storageRules,
  upgradeNeeded,
  upgradeRemedy,
} from "./fsm/rules.ts";
export type { StateDigest } from "./fsm/state-digest.ts";
export { heldBy, heldOf, holdersOf, staticHostPorts } from "./held.ts";
export {
  type HostCertificate,
  type HostProblem,
  type HostRecord,
  type HttpsCommand,
  type StoredHost,
  storedHost,
} from "./https.ts";
export { imagesAhead, imagesAheadOn, imagesOf } from "./images-ahead.ts";
export {
  countResults,
  type JobRun,
  type JobRunState,
  type RunChange,
  type TaskResult,
} from "./job-run.ts";
export {
  placeOf,
  type ServiceAddresses,
  serviceAddress,
  taskAddress,
} from "./network/address-book.ts";
export {
  type AddressRange,
  addressNumber,
  addressText,
  defaultAddressRange,
  isInRange,
  rangeOf,
  rangeProblem,
  reservedAddresses,
} from "./network/address-range.ts";
export { noFreePort, withChosenPorts } from "./network/chosen-ports.ts";
export type {
  CommandLog,
  LogStatus,
  LogStatusCell,
  StateMachine,
  SubmitOptions,
} from "./network/ports.ts";
export { withRealAddresses } from "./network/real-addresses.ts";
export { getsTraffic, hadTraffic, hasMoved } from "./network/traffic.ts";
export { attributeOf, describeUnmet, unmetConstraint } from "./node-attributes.ts";
export { type Standing, splitAddress, standingOf, standings, wayToNode } from "./node-ways.ts";
export {
  type ImageAhead,
  isWithinReach,
  type MachineUsage,
  type Member,
  type MemberStatus,
  maxAwaitedTasks,
  maxImagesAhead,
  maxPendingReasons,
  maxPendingServices,
  maxPortProblems,
  maxReasonLength,
  maxWarnings,
  memberStatus,
  type NodeReport,
  noObservations,
  type Observations,
  type Onset,
  type PendingService,
  type PortProblem,
  statusOf,
  unknownAfterMs,
} from "./observations.ts";
export {
  fullDiskPercent,
  onsetKeys,
  onsetsOf,
  ownEnds,
  taskOnsetMemoryMs,
} from "./onsets.ts";
export { type NamespaceUsage, usageOf } from "./quota.ts";
export { decodeReport, encodeReport } from "./report-codec.ts";
export { sameValue } from "./same-value.ts";
export {
  autoscaleOf,
  awakeWithin,
  isAsleep,
  isMetered,
  mostReplicas,
  replicasOf,
  scalingVersion,
} from "./scaling.ts";
export {
  loginsOf,
  referencesOf,
  supposedValues,
  valueUsers,
  withValueVersions,
} from "./secrets/value-uses.ts";
export {
  type Envelope,
  findValue,
  findVersion,
  lastVersion,
  missingValueText,
  type StoredValue,
  type ValueBody,
  type ValueName,
  type ValueReference,
  type ValueVersion,
  valueKey,
} from "./secrets/values.ts";
export {
  type BoundHostPort,
  type ContainerStatus,
  type Held,
  isFinal,
  isServing,
  maxListeningPorts,
  phaseOrder,
  type Task,
  type TaskEndpoint,
  type TaskHealth,
  type TaskNetwork,
  type TaskPhase,
  type TaskStatus,
} from "./task.ts";
export { factsOfTask } from "./task-facts.ts";
export { containerNames, fullTaskName, nodeName, taskName } from "./task-name.ts";
export { isRoaming, writesDeliveries } from "./volumes/delivered-volumes.ts";
export { engineVolumesOf, locationsOfVolume, recordNameOf } from "./volumes/engine-volumes.ts";
export { type NeededVolume, neededVolumesOn, storageLeftOn } from "./volumes/needed-volumes.ts";
export {
  canBeProbed,
  hostPathsOf,
  maxProbeNameLength,
  maxProbes,
  probedStorage,
} from "./volumes/probed-storage.ts";
export {
  describeData,
  describeLoss,
  findLocation,
  homesOfVolume,
  isSharedWith,
  locationNodeName,
  locationProblem,
  locationSlot,
  reportedProbe,
  requiredLocations,
  sourcesOf,
  storageOf,
} from "./volumes/storage.ts";
export {
  allStorageMounts,
  declaredStorage,
  isExternalVolume,
  isLocalVolume,
  mayName,
  perNodeSlot,
  type StorageMount,
  slotCount,
  slotsWithData,
  storageMounts,
  storageOfTask,
  volumeName,
  writtenStorage,
} from "./volumes/storage-mounts.ts";
export type {
  ImageVolume,
  StorageClaim,
  StorageLocation,
  StorageProbe,
  VolumeLock,
} from "./volumes/storage-record.ts";
export { volumeSourceTasks } from "./volumes/volume-sources.ts";
export {
  isHomeOfReplica,
  tasksWithVolumes,
  usesOfVolume,
  volumesOfTask,
} from "./volumes/volume-uses.ts";
export { voterCounts } from "./voter-counts.ts";
