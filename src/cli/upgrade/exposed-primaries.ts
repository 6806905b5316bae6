// A leader of release 0.3 fails a volume over if its primary's daemon is slow to restart. The first
// upgraded voter takes leadership, so a voter without such a volume should go first.

import type { NodeView } from "../../api/contract/index.ts";
import type { Session } from "../session/session.ts";

/** The names of the nodes whose volumes the present leader would fail over. */
export async function findExposedPrimaries(
  { client, signal }: Session,
  nodes: readonly NodeView[],
): Promise<ReadonlySet<string>> {
  const leader = nodes.find(({ role }) => role === "leader");
  if (!leader?.version.startsWith("0.3.")) return new Set();
  // Volumes are not replicated until every node runs 0.3.
  if (nodes.some(({ version }) => /^0\.[12]\./.test(version))) return new Set();
  const volumes = await client.call("listProtectedVolumes", { signal });
  return new Set(
    volumes.flatMap(({ primary, failover }) =>
      primary && failover?.mode === "auto" ? primary : [],
    ),
  );
}

export function warnOfExposedVoters(
  { note }: Session,
  nodes: readonly NodeView[],
  exposed: ReadonlySet<string>,
): void {
  const voters = nodes.filter(({ role }) => role === "leader" || role === "voter");
  if (!voters.every(({ name }) => exposed.has(name))) return;
  note(
    "warning: every voter is the primary of a replicated volume. If the first takes over 7 s to restart, 0.3 restarts the tasks of its volumes. To rule that out, deploy failover: manual in x-copies for the time of this upgrade\n",
  );
}
