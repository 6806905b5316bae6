/** The side of the HTTP contract that answers: only a daemon needs it. */

export type { ApiAccess, TokenUse } from "./access.ts";
export { consoleDeed, type NoteDeed, notingDeeds, queuedChange } from "./deeds.ts";
