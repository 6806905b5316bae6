import type { NodeWarning } from "./schemas.ts";

/** The fields of a warning in a record that an older proxy or node sends without them. */
export type WarningFields = {
  readonly reason?: NodeWarning["reason"] | undefined;
  readonly details?: NodeWarning["details"] | undefined;
};

/** A warning whose message reads `summary. remedy: command`. */
export function nodeWarning(
  reason: NodeWarning["reason"],
  summary: string,
  details: Omit<NodeWarning["details"], "summary"> = {},
): NodeWarning {
  const { remedy, command } = details;
  if (remedy === undefined) return { reason, message: summary, details };
  const message = `${summary}. ${remedy}${command === undefined ? "" : `: ${command}`}`;
  return { reason, message, details: { summary, ...details } };
}
