// Turns a warning that a node reports about itself into an alert.

import { redactWarning } from "../../model/reasons/redact.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodePlaceholder } from "../../model/reasons/warning.ts";
import { type ClusterNode, onsetKeys } from "../../model/state/index.ts";
import { doctor, typedOn } from "./actions.ts";
import { type Finding, ofNode, type Reason } from "./concern.ts";
import { onsetOf, type Scene } from "./scene.ts";
import { clause, sentence } from "./words.ts";

/** The warnings that have an alert reason of their own. */
const alertReasons = [
  "clock_wrong",
  "node_copied",
  "proxy_old",
  "proxy_down",
  "link_broken",
] as const;
const breaking: ReadonlySet<Reason> = new Set(["proxy_down", "link_broken"]);

export function warningFinding(
  scene: Scene,
  { id, name }: ClusterNode,
  reported: NodeWarning,
): Finding {
  const warning = scene.audience ? redactWarning(reported) : reported;
  const {
    summary = warning.message,
    remedy = `run diagnostics on ${name}`,
    command,
  } = warning.details;
  const reason = alertReasons.find((each) => each === warning.reason) ?? "node_warning";
  return {
    // The key derives from the message, so the id must use the redacted warning.
    ...ofNode(name, reason, onsetKeys.warning(warning)),
    severity: breaking.has(reason) ? "broken" : "warning",
    tasks: 0,
    sinceMs: onsetOf(scene, id, onsetKeys.warning(reported))?.sinceMs,
    cause: sentence(clause(summary)).replaceAll(nodePlaceholder, name),
    remedy: sentence(remedy).replaceAll(nodePlaceholder, name),
    actions: [command ? typedOn(name, "Fix", command) : doctor(name)],
  };
}
