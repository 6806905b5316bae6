// Asks the leader for a repository's earlier retention. Other nodes may lack its secret or directory.

import { z } from "zod";
import { ApiError } from "../../../api/contract/problem.ts";
import type { BackupDeps } from "../../../features/backups/io/backup-deps.ts";
import { abortOnChange } from "../../../lib/cell.ts";
import { type Abortable, messageOf, selectChanges } from "../../../lib/index.ts";
import { backupSpec } from "../../../model/spec/storage/protection-spec.ts";
import { nodeName } from "../../../model/state/index.ts";
import { noLeaderError, waitForLeader } from "../../../node/consensus/wait-for-leader.ts";
import type { NodeContext } from "../../../node/context.ts";
import { describeRpcFailure } from "../../../transport/rpc.ts";
import { serveStream, streamProtocol } from "../../../transport/rpc-stream.ts";
import type { FindEarlierKeep } from "../cluster-backup-handlers.ts";

/** A stream, because a slow repository may outlast the limit of a unary call. */
const protocol = streamProtocol({
  id: "/skein/earlier-keep/1",
  request: backupSpec.pick({ repository: true, secret: true }),
  response: z.object({
    keep: backupSpec.pick({ keepMs: true, thinning: true }).optional(),
    error: z.string().optional(),
  }),
});

export function serveEarlierKeep(context: NodeContext, deps: BackupDeps): FindEarlierKeep {
  const { state, raft, self } = context;
  const leaderChanges = selectChanges(raft.status, ({ leader }) => [leader]);
  const ask = serveStream(context, protocol, async function* (access, options) {
    const { readEarlierKeep } = await import("./earlier-keep.ts");
    yield await readEarlierKeep(deps, access, options).then(
      (keep) => (keep ? { keep } : {}),
      (error: unknown) => ({ error: `On ${nodeName(state.get(), self)}: ${messageOf(error)}` }),
    );
  });

  return async ({ repository, secret }, { signal }: Abortable) => {
    const leader = await waitForLeader(context, { signal });
    using term = abortOnChange([leaderChanges], { signal });
    try {
      const [response] = await Array.fromAsync(ask(leader, { repository, secret }, term));
      if (response === undefined || term.signal.aborted) throw noLeaderError();
      return response;
    } catch (cause) {
      signal.throwIfAborted();
      if (term.signal.aborted) throw noLeaderError();
      throw new ApiError("unreachable", describeRpcFailure(cause, "The leader"), { cause });
    }
  };
}
