// The API handler for `skein doctor`.

import type { AlertView, Finding } from "../../../../api/contract/index.ts";
import type { Handlers, RouteRequest } from "../../../../api/server/handler.ts";
import { checkClusterWide, unfiltered } from "../../../../api/server/rbac/checks.ts";
import { keepMessages } from "../../../../api/views/redact.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { FactsSource } from "../../../../node/facts.ts";
import type { Doctor } from "./doctor.ts";

export type DoctorDeps = FactsSource &
  Pick<NodeContext, "clock"> & {
    readonly doctor: Pick<Doctor, "view">;
    readonly listAlerts: (
      request: Pick<RouteRequest<"doctor">, "audience" | "signal">,
    ) => Promise<readonly AlertView[]>;
  };

export const doctorHandlers: Handlers<"doctor", DoctorDeps> = {
  doctor: {
    permission: {
      role: "viewer",
      authorize: checkClusterWide,
      filter: unfiltered,
      redact: keepMessages,
    },
    audit: "none",
    handle: async (request, { doctor, listAlerts, facts, clock }) => {
      const view = await doctor.view(request);
      const alerts = await listAlerts(request);
      const { runChecklist } = await import("../checklist.ts");
      return {
        ...view,
        findings: [...view.findings, ...summarizeAlerts(alerts)],
        advice: [...runChecklist(facts(), clock.now())],
      };
    },
  },
};

const maxListedAlerts = 5;

/** A warning, because the exit status of `doctor` reflects only its own checks. */
function summarizeAlerts(alerts: readonly AlertView[]): readonly Finding[] {
  if (alerts.length === 0) return [];
  const count = alerts.length === 1 ? "1 alert is" : `${alerts.length} alerts are`;
  const names = alerts
    .slice(0, maxListedAlerts)
    .map(({ object, reason }) => `${object} (${reason})`);
  const more = alerts.length > names.length ? " and more" : "";
  const message = `${count} active: ${names.join(", ")}${more}.`;
  return [{ severity: "warning", message, remedy: "For causes and remedies, see: skein status" }];
}
