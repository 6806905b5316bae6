// Detects daemon settings that should agree between the nodes, and do not.

import { flagOf, type SettingName } from "../../model/state/automation/setting-names.ts";
import { findSettingDifferences } from "../../model/state/automation/settings-drift.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

/** The leader needs a moment to adopt a flag that has changed. */
const delayMs = 10_000;
const maxNamedNodes = 5;

export function detectSettingsAlerts(context: AlertContext): readonly AlertCandidate[] {
  return findSettingDifferences(context).map(({ name, nodes, isSetForCluster }) => {
    const flag = `--${flagOf(name)}`;
    const others = nodes.length > maxNamedNodes ? ` and ${nodes.length - maxNamedNodes} more` : "";
    const where = nodes.slice(0, maxNamedNodes).join(", ") + others;
    const baseline = isSetForCluster ? "the cluster's setting" : "other nodes";
    return {
      ...clusterSubject("settings_differ", flagOf(name)),
      severity: "warning",
      tasks: 0,
      sinceMs: undefined,
      delayMs,
      cause: `${flag} on ${where} differs from ${baseline}, so ${describeEffect(name)}.`,
      remedy: isSetForCluster
        ? `Remove the flag on ${where}, or change the cluster's setting.`
        : `Set ${flag} for the whole cluster, and remove the flags that differ from it.`,
      actions: [commandAction("Compare", "skein node settings show")],
    };
  });
}

function describeEffect(name: SettingName): string {
  if (name === "trustedProxy" || name === "proxyProtocol")
    return "some nodes may take a proxy for the client, and let outsiders through an allow-list";
  if (name.startsWith("outbound")) return "connections to the outside may fail on some nodes";
  if (name === "issuer") return "the cluster's setting has no effect";
  return "certificates depend on which node is the leader";
}
