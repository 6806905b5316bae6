/** Service discovery: DNS names, virtual IPs and the network policy between services. */

export { findDestination } from "./authorize-connection.ts";
export { ClientSessions } from "./client-sessions.ts";
export {
  listSocketPaths,
  outsiderAddress,
  type SocketPath,
  toPlainAddress,
} from "./client-sources.ts";
export {
  describeService,
  describeServices,
  listDependentServices,
  listNetworkNames,
} from "./describe-services.ts";
export {
  type DiscoveryStatus,
  discoveryBackends,
  discoveryStatusSchema,
  type PolicyRefusal,
  refusalsSchema,
} from "./discovery-status.ts";
export {
  type DiscoveryService,
  type DiscoverySettings,
  type DiscoveryTable,
  type DiscoveryTask,
  discoveryServiceSchema,
  discoveryTableSchema,
  type IndexedDiscovery,
  type IpProtocol,
  type NodeRoute,
  nodeRouteSchema,
  type PrivatePort,
  type PublishedRange,
  ranks,
} from "./discovery-table.ts";
export { planFrontendEntry } from "./frontend-entry.ts";
export { findBridges, isEngineBridge } from "./host-routes.ts";
export {
  groupByLocality,
  type LocalityTiers,
  localityTiersSchema,
  planLocalityTiers,
} from "./locality.ts";
export type { ClosedPort } from "./nat-plan.ts";
export { commonNetworks, findPolicyDenial } from "./network-policy.ts";
export {
  diffNftTables,
  familyOf,
  formatSourceMatches,
  formatTableRemoval,
  type NftChain,
  type NftSet,
  type NftTable,
} from "./nft-script.ts";
export { isPod, planDiscoveryService, planDiscoverySettings } from "./plan-discovery.ts";
export { withoutTasks } from "./plan-nat.ts";
export { findPodDenial } from "./pod-policy.ts";
export { isAddressUnavailable, listPublishedRanges, selectPublishers } from "./published-ranges.ts";
export { serviceZone, taskSearchDomain } from "./resolution.ts";
export { resolveDnsName } from "./resolve-name.ts";
export type {
  ConnectionFailure,
  ConnectionRoute,
  ServiceConnection,
  TaskDestination,
} from "./service-connection.ts";
export {
  type DirectoryEntry,
  listEligibleTasks,
  ServiceDirectory,
  selectBestRanked,
  selectTargetTasks,
  targetPortOf,
} from "./service-directory.ts";
export { planStartupIsolation } from "./startup-isolation.ts";
