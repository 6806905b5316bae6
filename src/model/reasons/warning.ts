// Builds node warnings from a reason code, a summary and a remedy.

import type { NodeWarning } from "./schemas.ts";

/** The fields of a warning in a record that may lack them. Its code is then `unknown`. */
export type WarningFields = {
  readonly reason?: NodeWarning["reason"] | undefined;
  readonly details?: NodeWarning["details"] | undefined;
};

/**
 * Stands for the node's name in a warning's details, which only alerts show. It is one character, so
 * that truncation cannot split it.
 */
export const nodePlaceholder = "\uFFFC";

/** A text that mentions its node takes the name as an argument, with a default for the message. */
export type WarningText = string | ((node?: string) => string);

type Advice = Pick<NodeWarning["details"], "command" | "service" | "device"> & {
  readonly remedy?: WarningText;
};

/** A warning whose message reads `summary. remedy: command`. */
export function nodeWarning(
  reason: NodeWarning["reason"],
  summary: WarningText,
  { remedy, ...fields }: Advice = {},
): NodeWarning {
  const command = fields.command === undefined ? "" : `: ${fields.command}`;
  const message = render(summary) + (remedy === undefined ? "" : `. ${render(remedy)}${command}`);
  const details = {
    ...(summary !== message && { summary: render(summary, nodePlaceholder) }),
    ...(remedy !== undefined && { remedy: render(remedy, nodePlaceholder) }),
    ...fields,
  };
  return { reason, message, details };
}

function render(text: WarningText, node?: string): string {
  return typeof text === "string" ? text : text(node);
}
