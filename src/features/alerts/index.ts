/**
 * Derives alerts from the replicated and observed state, each with a cause, a remedy and suggested
 * commands. `skein status`, the dashboard and the terminal UI show the same text.
 */
export { type Concern, type Reason, reasons } from "./concern.ts";
export { Lookout, type Outlook } from "./lookout.ts";
export type { Circumstances } from "./scene.ts";
export type { Sighting } from "./survey.ts";
