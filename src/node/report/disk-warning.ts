import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { minElectionTimeoutMs, type RaftStatus, type RaftTiming } from "../../raft/index.ts";

/** Warns if writes to the Raft log are slow enough to cause leader elections. */
export function diskWarnings(
  { slowWriteMs }: Pick<RaftStatus, "slowWriteMs">,
  { timing, directory }: { readonly timing: RaftTiming; readonly directory: string },
): readonly NodeWarning[] {
  if (slowWriteMs === undefined) return [];
  const electionSeconds = (minElectionTimeoutMs(timing) / 1_000).toFixed(1);
  const summary = `a write to the replicated log in ${directory} took ${slowWriteMs} ms, and the election timeout is ${electionSeconds} s`;
  const remedy = "use a faster disk, or start all daemons with a slower --timing";
  return [{ reason: "disk_slow", message: `${summary}: ${remedy}`, details: { summary, remedy } }];
}
