// Passes the verdicts of the deploy review and of admission policies to the client.

import { rejectionError } from "../../../api/contract/problem.ts";
import type { CallerContext } from "../../../api/server/handler.ts";
import type { ClusterState, Command, Outcome } from "../../../model/state/index.ts";
import type { DeployVerdict } from "../../../node/consensus/deploy-gate.ts";
import type { NodeContext } from "../../../node/context.ts";

export type PreviewDeps = Pick<NodeContext, "deployGate"> &
  Partial<Pick<NodeContext, "policyGate">>;

/** The fields of a response that carry verdicts. Empty ones are absent. */
export type Verdicts = { notices?: string[]; protection?: string[]; stopsFirst?: string };

/** Returns what submitting the commands would. @throws ApiError if they would be refused. */
export async function previewVerdicts(
  { deployGate, policyGate }: PreviewDeps,
  commands: readonly Command[],
  caller: CallerContext,
  state?: ClusterState,
): Promise<Verdicts> {
  const verdicts: Verdicts = {};
  addVerdict(verdicts, await deployGate.preview(commands, caller, state));
  for (const command of commands) addVerdict(verdicts, await policyGate?.preview(command, caller));
  return verdicts;
}

/** Wraps `submit`, so that it adds the verdicts on accepted commands to `verdicts`. */
export function collectVerdicts<Options>(
  submit: (command: Command, options: Options) => Promise<Outcome>,
  verdicts: Verdicts,
): typeof submit {
  return async (command, options) => {
    const outcome = await submit(command, options);
    if (outcome.kind === "accepted") addVerdict(verdicts, outcome);
    return outcome;
  };
}

function addVerdict(
  verdicts: Verdicts,
  { refusal, warnings = [], protection = [], stopsFirst }: Partial<DeployVerdict> = {},
): void {
  if (refusal) throw rejectionError(refusal);
  if (warnings.length > 0) verdicts.notices = [...(verdicts.notices ?? []), ...warnings];
  if (protection.length > 0) verdicts.protection = [...(verdicts.protection ?? []), ...protection];
  if (stopsFirst !== undefined) verdicts.stopsFirst = stopsFirst;
}
