import { issuerWarnings } from "../../model/state/certificates/issuer-choice.ts";
import { certificateViews } from "../../model/state/certificates/views.ts";
import { storedHost } from "../../model/state/index.ts";
import { typed } from "./actions.ts";
import { type Finding, ofCluster, ofService } from "./concern.ts";
import type { Scene } from "./scene.ts";
import { clause, sentence } from "./words.ts";

/**
 * Detects missing or expiring certificates. Each is attributed to the first service that uses the
 * host name.
 */
export function certificateFindings(scene: Scene): readonly Finding[] {
  const { state, nowMs } = scene;
  if (state.https === undefined) return [];
  const list = typed("Certificates", "skein certificate ls");
  const findings = issuerWarnings(scene).map(({ message, details }): Finding => {
    const { summary: cause = message, remedy = "" } = details;
    return {
      ...ofCluster("issuer_differs"),
      severity: "warning",
      tasks: 0,
      sinceMs: undefined,
      cause: sentence(cause),
      remedy: sentence(remedy),
      actions: [list],
    };
  });
  for (const { host, state: standing, endsAt, problem } of certificateViews(
    state,
    nowMs,
  ).values()) {
    const isOver = standing === "expired";
    if (problem === undefined && !isOver) continue;
    const [key] =
      state.services
        .entries()
        .find(([, { spec }]) => spec.ingress.some((is) => is.host === host)) ?? [];
    if (key === undefined) continue;
    const what =
      endsAt === undefined
        ? `${host} has no certificate`
        : `The certificate of ${host} ${isOver ? "expired" : "expires"} on ${endsAt.slice(0, 10)}`;
    findings.push({
      ...ofService(key, "certificate", host),
      severity: standing === "valid" ? "warning" : "broken",
      tasks: 0,
      sinceMs: isOver ? storedHost(state, host).record.certificate?.untilMs : undefined,
      cause: `${what}${problem === undefined ? "" : `: ${clause(problem.cause)}`}.`,
      remedy: sentence(clause(problem?.remedy || "The leader renews it as soon as it can.")),
      actions: [list],
    });
  }
  return findings;
}
