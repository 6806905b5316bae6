/** Service discovery: DNS names, virtual IPs and the network policy between services. */
export type { Call, Caller, CallFailure, Destination, Way } from "./call.ts";
export { callable, Directory, type Entry, takers } from "./directory.ts";
export { expectationOf } from "./expectation.ts";
export { lookUp } from "./look-up.ts";
export { bridgesOf } from "./machine-routes.ts";
export {
  type NamedService,
  type NamedTask,
  type NameTable,
  type NodeRoute,
  nameTableSchema,
  type Protocol,
  ranks,
} from "./name-table.ts";
export { describeServices } from "./named-services.ts";
export {
  type NamesStatus,
  type NameWay,
  namesStatusSchema,
  nameWays,
  type Refusal,
  refusalsSchema,
} from "./names-status.ts";
export { type NftChain, type NftSet, type NftTable, removalOf, scriptOf } from "./nft-script.ts";
export { isAbsentAddress } from "./openings.ts";
export { planNames } from "./plan-names.ts";
export { withoutTasks } from "./plan-wiring.ts";
export { barrierBetween, commonNetworks } from "./reach.ts";
export { askerDomain, serviceZone } from "./resolution.ts";
