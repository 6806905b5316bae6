import type { Alert } from "../../api/contract/index.ts";
import { formatAge, formatDetails } from "./table.ts";

/** Formats alerts with the daemon's text, which the dashboard and the terminal UI also show. */
export function formatAlerts(alerts: readonly Alert[], nowMs: number): string {
  const count = alerts.length;
  if (count === 0) return "No alerts.\n";
  const blocks = alerts.map(({ severity, object, since, cause, remedy, actions }) =>
    formatDetails(
      [
        [severity, `${object.replace(/^(?:service|node)\//, "")}, for ${formatAge(since, nowMs)}`],
        ["", cause],
        ["", remedy],
        ...actions.map(({ label, command }) => ["", `${label}: ${command}`] as const),
      ],
      12,
    ),
  );
  return [`${count === 1 ? "1 alert" : `${count} alerts`}:\n`, ...blocks].join("\n");
}
