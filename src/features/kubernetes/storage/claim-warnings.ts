// Finds the claims that lack the copies or snapshots that their volumes ask for.

import type { ProtectedVolumeView } from "../../../api/contract/storage/replication.ts";
import { protectedVolumeViews } from "../../../api/views/protected-volumes.ts";
import { boundClaimOf, type Claim } from "../../../model/state/claims/claims.ts";
import { memberStatus } from "../../../model/state/index.ts";
import { recordsOf } from "../../../model/state/objects/stored-object.ts";
import { newPoolProblem } from "../../../model/state/replication/standby-rules.ts";
import type { View } from "../resource.ts";

type Cluster = Pick<View, "state" | "observations">;

/** `detail` has what nodes reported, which is hidden from viewers. */
type Warning = { readonly reason: string; readonly summary: string; readonly detail: string };

const maxNamedNodes = 5;

export function listClaimWarnings(view: Cluster): readonly (Warning & { readonly claim: Claim })[] {
  const volumes = [...recordsOf(view.state, "volume").values()].filter(
    ({ record }) => record.replication,
  );
  if (volumes.length === 0) return [];
  const statuses = new Map(protectedVolumeViews(view).map((each) => [each.name, each]));
  return volumes.flatMap((volume) => {
    const claim = boundClaimOf(view.state, volume);
    const status = statuses.get(volume.record.mount.source);
    const warning = status && (status.primary === null ? checkSupport(view) : checkCopies(status));
    return claim && warning ? { claim, ...warning } : [];
  });
}

function checkSupport({ state, observations }: Cluster): Warning | undefined {
  const problems: string[] = [];
  for (const { id, name } of state.nodes.values()) {
    if (memberStatus(observations, id) !== "alive") continue;
    const report = observations.reports.get(id)?.replication;
    const problem = report && newPoolProblem(report, 0);
    if (problem === undefined) return undefined;
    problems.push(`${name}: ${problem}.`);
  }
  const detail = problems.slice(0, maxNamedNodes).join(" ");
  return {
    reason: "ProvisioningFailed",
    summary: "No node can have a pool for its volume.",
    detail,
  };
}

function checkCopies({ state, cause, message = "" }: ProtectedVolumeView): Warning | undefined {
  if (state !== "degraded" && state !== "waiting" && !(state === "pending" && message))
    return undefined;
  const detail = `Cause: ${cause}. ${message}`.trimEnd();
  return { reason: "VolumeDegraded", summary: "Its volume is not fully protected.", detail };
}
