import { elapsedMs, pluralize } from "../../lib/index.ts";
import type { Keyring } from "../../model/state/keys/keyring.ts";
import {
  findRotationProgress,
  type RotationFacts,
} from "../../model/state/keys/rotation-progress.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject } from "./alert.ts";

const stuckAfterMs = 15 * 60_000;

export function* detectKeyRotationAlerts(context: RotationFacts): Iterable<AlertCandidate> {
  const { keyring } = context.state;
  if (keyring?.rotation === undefined) return;
  const { startedAtMs } = keyring.rotation;
  if (elapsedMs(startedAtMs, context.nowMs) < stuckAfterMs) return;
  const { awaited, remedy } = explainWait(context, keyring);
  yield {
    ...clusterSubject("key_rotation_stuck"),
    severity: "warning",
    tasks: 0,
    sinceMs: startedAtMs,
    cause: `The old cluster key is still valid: its rotation waits for ${awaited}.`,
    remedy,
    actions: [commandAction("Show the rotation", "skein node rotate-key --status")],
  };
}

function explainWait(context: RotationFacts, keyring: Keyring) {
  const { pendingNodes, absentNodes, tokens } = findRotationProgress(context, keyring);
  if (pendingNodes.length > 0)
    return {
      awaited: pluralize(pendingNodes.length, "running node"),
      remedy: "Check their logs and disks, and that they can reach a voter.",
    };
  if (absentNodes.length > 0)
    return {
      awaited: pluralize(absentNodes.length, "unreachable node"),
      remedy: "Start or remove them, or continue the rotation without them.",
    };
  if (tokens.length > 0)
    return {
      awaited: `consent to revoke ${pluralize(tokens.length, "token")}`,
      remedy: "Give their users new tokens, then continue the rotation.",
    };
  return { awaited: "the leader", remedy: "Check the quorum, and the leader's log." };
}
