/**
 * Types and pure helpers for {@link ServiceSpec}, the compiled form of a Compose service. The zod
 * schema is not exported here but from `service-spec.ts`, so that commands which only read a
 * manifest do not load it.
 */

export type { AutoscaleSpec } from "./autoscale-spec.ts";
export { reachOf } from "./confinement.ts";
export { parseCron } from "./cron.ts";
export { lastDueMs, nextDueMs } from "./cron-time.ts";
export {
  compareSpecs,
  type DifferenceOptions,
  describeDifference,
  sameTemplate,
  specRevisionFingerprint,
} from "./diff/compare.ts";
export { routeKeys } from "./diff/route-keys.ts";
export { countOfKind, type Equipment, genericResourcesOf, sumResources } from "./equipment.ts";
export { fenceMarginMs, fenceNoticeMs, leaseMs } from "./fence.ts";
export { asFirstSpec, newerSetting, withoutStorageHints } from "./first-spec.ts";
export {
  type BuildSpec,
  builtImageName,
  isLocalContext,
  serviceOfContext,
} from "./images/build-spec.ts";
export { isImageName } from "./images/image-name.ts";
export {
  engineTagOf,
  fingerprintIn,
  isPinned,
  isPinTag,
  pinnedByContent,
  repositoryOf,
  withoutPin,
} from "./images/image-reference.ts";
export { neverPulls, refreshAfterMs } from "./images/pull-policy.ts";
export { cpuLimitOn } from "./limits.ts";
export {
  isAddressRange,
  rangeShapes,
} from "./network/address-ranges.ts";
export { networkName, usualAttachment } from "./network/network-names.ts";
export type { NetworkSpec } from "./network/network-spec.ts";
export { atAddress, endpointText, isLoopback, portsText } from "./network/port-address.ts";
export {
  askedText,
  claimText,
  covers,
  isHttpPort,
  PortClaims,
  portFault,
  portText,
} from "./network/port-claims.ts";
export { replaceAddresses, soleSubnet } from "./network/replace-addresses.ts";
export { needsNames, withoutNames } from "./network/without-names.ts";
export { oneOffOf, originOf } from "./one-off.ts";
export {
  containersOf,
  drainTimeMs,
  imagesOfContainer,
  mountsOf,
  reservationOf,
  stopTimeMs,
  type TaskContainer,
  volumeSourcesOf,
} from "./pod.ts";
export {
  isJobMode,
  isSwitchedOff,
  mayShareRoute,
  type RouteClaim,
  reachesReplicas,
  runsPerNode,
  tmpfsOptionsOf,
  usualRollback,
  wayPastProxy,
} from "./service-queries.ts";
export type {
  Amounts,
  DependencySpec,
  DeviceRequest,
  EngineOptions,
  FailoverSpec,
  FileSpec,
  GenericResource,
  HealthCheckSpec,
  HookSpec,
  IngressRule,
  Json,
  Manifest,
  ManifestProblem,
  MountSpec,
  ParsedManifest,
  PodContainer,
  PortSpec,
  Position,
  RolloutSpec,
  ScheduleSpec,
  ServiceSpec,
  StrategySpec,
  TaskTemplate,
  VolumeCare,
} from "./service-spec.ts";
export { dataPaths, hostPathOf, networkShareId, rendezvousPaths } from "./storage/data-paths.ts";
export { isLocalMount } from "./storage/local-mounts.ts";
export { localPath } from "./storage/posix-paths.ts";
export {
  certificateSecretsOf,
  ingressValuesOf,
  mapValueUses,
  valuePath,
  valueUsesOf,
} from "./storage/value-uses.ts";
export {
  driverText,
  isSharedVolume,
  keepsAnonymousVolumes,
  machinePathOf,
  shownOption,
  shownOptions,
  storageKind,
  tiesToMachine,
  withoutPasswords,
} from "./storage/volume-drivers.ts";
export { fillTemplate, type TemplateFacts } from "./templates/fill-template.ts";
export { filledIn, filledText, holdsSwarmTemplate } from "./templates/swarm-templates.ts";
export { templateFacts } from "./templates/template-facts.ts";
export { splitWords } from "./values.ts";
