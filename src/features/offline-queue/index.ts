/**
 * The offline queue stores changes on the node that accepted them while there is no quorum, and
 * commits each at most once when quorum returns.
 */
export {
  decodeIntents,
  type Intent,
  type IntentCommand,
  isIntentCommand,
  namespacesOf,
  noIntents,
  type StoredIntents,
  servicesOf,
} from "./intent.ts";
export { type ChangeOutcome, IntentDesk, type IntentDeskOptions } from "./intent-desk.ts";
export { IntentError, IntentQueue, maxIntents } from "./intent-queue.ts";
