import { formatIsoTime } from "../../lib/format-time.ts";
import { expiryNoticeAtMs } from "../../model/state/token-expiry.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

const dayMs = 86_400_000;
/** A token with a shorter life is meant to expire. */
const minLifetimeMs = 7 * dayMs;
/** Otherwise the alert would be resolved at the moment when a pipeline begins to fail. */
const afterExpiryMs = dayMs;

/**
 * Nobody reads the warnings that a pipeline or Prometheus gets. Every token counts as in use until it
 * is revoked, since a pipeline may not run for weeks.
 */
export function* detectTokenAlerts(context: AlertContext): Iterable<AlertCandidate> {
  const { state, nowMs, audience } = context;
  for (const token of state.tokens.values()) {
    const { id, role, name, createdAtMs, expiresAtMs } = token;
    if (role === "node" || expiresAtMs - createdAtMs < minLifetimeMs) continue;
    const sinceMs = expiryNoticeAtMs(token);
    if (nowMs < sinceMs || nowMs >= expiresAtMs + afterExpiryMs) continue;
    // Only admins can list tokens, whose names may be those of people.
    const label = name === undefined || audience === "viewer" ? id : `${id} (${name})`;
    const verb = nowMs < expiresAtMs ? "expires" : "expired";
    yield {
      ...clusterSubject("token_expiring", id),
      severity: "warning",
      tasks: 0,
      sinceMs,
      cause: `The ${role} token ${label} ${verb} at ${formatIsoTime(expiresAtMs)}.`,
      remedy: "Give its users a new token, kubeconfig or scrape job, then revoke this one.",
      actions: [commandAction("List tokens", "skein token ls")],
    };
  }
}
