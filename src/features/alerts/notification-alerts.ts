// Detects receivers and a heartbeat URL that do not accept what is sent to them.

import type { AutomationName } from "../../model/state/automation/automation.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

/** Long enough for several retries. */
const delayMs = 30_000;

export function detectNotificationAlerts({ state }: AlertContext): readonly AlertCandidate[] {
  const records = [...automationsOf(state, "receiver"), ...automationsOf(state, "heartbeat")];
  return records.flatMap(({ kind, name, status }): AlertCandidate | [] => {
    if (status?.failure === undefined) return [];
    const { sinceMs, error } = status.failure;
    const what = kind === "receiver" ? `Notifications to ${name} fail` : "The heartbeat fails";
    return {
      ...notificationSubject({ kind, name }),
      severity: "warning",
      tasks: 0,
      sinceMs,
      delayMs,
      cause: `${what}: ${error}.`,
      remedy: "Check its URL and credentials, and that the leader can reach it; it is retried.",
      actions: [commandAction("Receivers", "skein notify ls")],
    };
  });
}

export function notificationSubject({ kind, name }: AutomationName) {
  return clusterSubject("notification_failed", `${kind}/${name}`);
}
