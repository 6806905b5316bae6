// Turns a warning that a node reports about itself into an alert.

import { redactWarning } from "../../model/reasons/redact.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodePlaceholder } from "../../model/reasons/warning.ts";
import { type ClusterNode, onsetKeys } from "../../model/state/index.ts";
import { doctorAction, nodeCommandAction } from "./actions.ts";
import { type AlertCandidate, type AlertReason, nodeSubject } from "./alert.ts";
import { type AlertContext, findOnset } from "./context.ts";
import { toClause, toSentence } from "./grammar.ts";

/** The warnings that have an alert reason of their own. */
const dedicatedReasons = [
  "clock_wrong",
  "node_copied",
  "proxy_old",
  "proxy_down",
  "link_broken",
] as const;
const brokenReasons: ReadonlySet<AlertReason> = new Set(["proxy_down", "link_broken"]);

export function nodeWarningAlert(
  context: AlertContext,
  { id, name }: ClusterNode,
  reported: NodeWarning,
): AlertCandidate {
  const warning = context.audience ? redactWarning(reported) : reported;
  const {
    summary = warning.message,
    remedy = `run diagnostics on ${name}`,
    command,
  } = warning.details;
  const reason = dedicatedReasons.find((each) => each === warning.reason) ?? "node_warning";
  return {
    // The key derives from the message, so the id must use the redacted warning.
    ...nodeSubject(name, reason, onsetKeys.warning(warning)),
    severity: brokenReasons.has(reason) ? "broken" : "warning",
    tasks: 0,
    sinceMs: findOnset(context, id, onsetKeys.warning(reported))?.sinceMs,
    cause: toSentence(toClause(summary)).replaceAll(nodePlaceholder, name),
    remedy: toSentence(remedy).replaceAll(nodePlaceholder, name),
    actions: [command ? nodeCommandAction(name, "Fix", command) : doctorAction(name)],
  };
}
