/**
 * Rolling upgrades of Skein: the requests that a node handles and the order of nodes. `io/` manages
 * packages and the versions on a node's disk.
 */
export { UpgradeError } from "./errors.ts";
export {
  inTurn,
  isOlderRelease,
  leftBehind,
  type Machine,
  type Move,
  planRollback,
  planUpgrade,
  whyUnwell,
} from "./plan.ts";
export { refuseOlderRules } from "./rules.ts";
