/**
 * What a user writes: a Compose file becomes validated {@link ServiceSpec}s, or a list of
 * problems with file, line and column. The schema of the stored form is in `service-spec.ts`:
 * a command that only reads a manifest does without.
 */

export { AddressRanges, addressBits, isAddressRange, rangeShapes } from "./address-ranges.ts";
export type { AutoscaleSpec } from "./autoscale-spec.ts";
export { type BuildSpec, builtImageName, isLocalContext, serviceOfContext } from "./build-spec.ts";
export { reachOf } from "./confinement.ts";
export { parseCron } from "./cron.ts";
export { lastDueMs, nextDueMs } from "./cron-time.ts";
export { dataPaths } from "./data-paths.ts";
export {
  type DifferenceOptions,
  describeDifference,
  sameTemplate,
  specRevisionFingerprint,
} from "./diff/compare.ts";
export { duration as durationText } from "./diff/render-values.ts";
export { routeKeys } from "./diff/route-keys.ts";
export { countOfKind, type Equipment, genericResourcesOf, sumResources } from "./equipment.ts";
export { fenceMarginMs, fenceNoticeMs, leaseMs } from "./fence.ts";
export { asFirstSpec, newerSetting, withoutStorageHints } from "./first-spec.ts";
export { isImageName } from "./image-name.ts";
export {
  engineTagOf,
  fingerprintIn,
  isPinned,
  isPinTag,
  pinnedByContent,
  repositoryOf,
  withoutPin,
} from "./image-reference.ts";
export { cpuLimitOn } from "./limits.ts";
export { isLocalMount } from "./local-mounts.ts";
export { networkName, usualAttachment } from "./network-names.ts";
export type { NetworkSpec } from "./network-spec.ts";
export { oneOffOf, originOf } from "./one-off.ts";
export {
  containersOf,
  drainTimeMs,
  imagesOfContainer,
  mountsOf,
  reservationOf,
  stopTimeMs,
  type TaskContainer,
} from "./pod.ts";
export { atAddress, endpointText, isLoopback, portsText } from "./port-address.ts";
export {
  askedText,
  claimText,
  covers,
  isHttpPort,
  PortClaims,
  portFault,
  portText,
} from "./port-claims.ts";
export { localPath } from "./posix-paths.ts";
export { neverPulls, refreshAfterMs } from "./pull-policy.ts";
export { replaceAddresses, soleSubnet } from "./replace-addresses.ts";
export {
  isJobMode,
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
export { fillTemplate, type TemplateFacts } from "./templates/fill-template.ts";
export { filledIn, filledText, holdsSwarmTemplate } from "./templates/swarm-templates.ts";
export { templateFacts } from "./templates/template-facts.ts";
export {
  certificateSecretsOf,
  ingressValuesOf,
  mapValueUses,
  valuePath,
  valueUsesOf,
} from "./value-uses.ts";
export { splitWords } from "./values.ts";
export {
  driverText,
  isSharedVolume,
  machinePathOf,
  shownOption,
  shownOptions,
  storageKind,
  tiesToMachine,
  withoutPasswords,
} from "./volume-drivers.ts";
export { needsNames, withoutNames } from "./without-names.ts";
