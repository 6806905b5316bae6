// Passes the verdicts of admission policies to the client.

import { rejectionError } from "../../api/contract/problem.ts";
import type { Abortable } from "../../lib/index.ts";
import type { Command, Outcome } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";

export type PreviewDeps = Partial<Pick<NodeContext, "policyGate">>;

/** Returns the warnings for a dry run. @throws ApiError if a policy would refuse the command. */
export async function previewPolicies(
  { policyGate }: PreviewDeps,
  command: Command,
  options: Abortable,
): Promise<readonly string[]> {
  const { refusal, warnings = [] } = (await policyGate?.preview(command, options)) ?? {};
  if (refusal) throw rejectionError(refusal);
  return warnings;
}

/** Wraps `submit`, so that it appends the warnings of accepted commands to `notices`. */
export function collectWarnings<Options>(
  submit: (command: Command, options: Options) => Promise<Outcome>,
  notices: string[],
): typeof submit {
  return async (command, options) => {
    const outcome = await submit(command, options);
    if (outcome.kind === "accepted") notices.push(...(outcome.warnings ?? []));
    return outcome;
  };
}
