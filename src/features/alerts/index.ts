/**
 * Derives alerts from the replicated and observed state, each with a cause, a remedy and suggested
 * commands. `skein status`, the dashboard and the terminal UI show the same text.
 */
export { type Alert, type AlertReason, alertReasons } from "./concern.ts";
export { type AlertEvaluation, AlertEvaluator } from "./lookout.ts";
export type { AlertInputs } from "./scene.ts";
export type { TaskObservation } from "./survey.ts";
