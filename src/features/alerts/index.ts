/**
 * Derives alerts from the replicated and observed state, each with a cause, a remedy and suggested
 * commands. `skein status`, the dashboard and the terminal UI show the same text.
 */
export { type ActiveAlert, type AlertReason, alertReasons, taskFailureReasons } from "./alert.ts";
export { type AlertInputs, type SharedInputs, toLeaderInputs } from "./context.ts";
export { type AlertEvaluation, AlertEvaluator } from "./evaluator.ts";
export { notificationSubject } from "./notification-alerts.ts";
export type { TaskObservation } from "./task-observer.ts";
