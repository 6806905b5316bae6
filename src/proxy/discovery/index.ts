/** Service discovery: DNS names, virtual IPs and the network policy between services. */
export type {
  ConnectionFailure,
  ConnectionRoute,
  ConnectionSource,
  Destination,
  ServiceConnection,
} from "./call.ts";
export {
  type DirectoryEntry,
  listEligibleTasks,
  ServiceDirectory,
  selectTargetTasks,
} from "./directory.ts";
export { planStartupIsolation } from "./expectation.ts";
export { resolveName } from "./look-up.ts";
export { findBridges } from "./machine-routes.ts";
export {
  type DiscoveryService,
  type DiscoveryTable,
  type DiscoveryTask,
  discoveryTableSchema,
  type NodeRoute,
  type Protocol,
  ranks,
} from "./name-table.ts";
export { describeServices } from "./named-services.ts";
export {
  type DiscoveryBackend,
  type DiscoveryStatus,
  discoveryBackends,
  discoveryStatusSchema,
  type PolicyRefusal,
  refusalsSchema,
} from "./names-status.ts";
export {
  diffNftTables,
  formatTableRemoval,
  type NftChain,
  type NftSet,
  type NftTable,
} from "./nft-script.ts";
export { isAddressUnavailable } from "./openings.ts";
export { planDiscovery } from "./plan-names.ts";
export { withoutTasks } from "./plan-wiring.ts";
export { commonNetworks, findPolicyDenial } from "./reach.ts";
export { serviceZone, taskSearchDomain } from "./resolution.ts";
