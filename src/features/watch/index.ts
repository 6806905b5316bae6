/**
 * The cluster as it changes: one computation of rows for all who watch, the backlog from which
 * each is told what it has missed, and who is shown which rows.
 */
export { Live } from "./live.ts";
