// Carries the calls of `leader-calls.ts`. A diff may take minutes, so each is a stream.

import { z } from "zod";
import { ApiError, isProblemCode } from "../../../api/contract/problem.ts";
import { abortOnChange } from "../../../lib/cell.ts";
import {
  type Abortable,
  codeOf,
  messageOf,
  selectChanges,
  whenCell,
  withTimeout,
} from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { NetworkError } from "../../../transport/errors.ts";
import { describeRpcFailure } from "../../../transport/rpc.ts";
import { servePullStream } from "../../../transport/rpc-stream.ts";
import type { CallLeader, LeaderOperations } from "../leader-calls.ts";

const protocol = {
  id: "/skein/sources/1",
  request: z.object({ name: z.string().max(64), request: z.unknown() }),
  response: z.unknown(),
};

const electionWaitMs = 5_000;

export function serveLeaderCalls(
  context: NodeContext,
  load: () => Promise<LeaderOperations>,
): CallLeader {
  const { raft, isLeader, clock } = context;
  const leaderChanges = selectChanges(raft.status, ({ leader }) => [leader]);
  const watchPeer = (_: unknown, options: Abortable) => abortOnChange([leaderChanges], options);
  const call = servePullStream(
    { ...context, watchPeer },
    protocol,
    async function* ({ name, request }, options) {
      await whenCell(isLeader, Boolean, options);
      const { dispatch } = await import("../leader-calls.ts");
      yield await dispatch(await load(), name, request, options);
    },
  );

  return async (name, request, { signal }) => {
    const { parseResponse } = await import("../leader-calls.ts");
    const reason = new ApiError(
      "no_quorum",
      "The cluster has no leader, or it has just changed. Try again, or see: skein status",
    );
    const { leader } = await withTimeout(
      clock,
      { timeoutMs: electionWaitMs, reason, signal },
      (limit) => whenCell(raft.status, (status) => status.leader !== undefined, { signal: limit }),
    );
    if (leader === undefined) throw reason;
    try {
      const [response] = await Array.fromAsync(call(leader, { name, request }, { signal }));
      return parseResponse(name, response);
    } catch (cause) {
      if (raft.status.get().leader !== leader) throw reason;
      if (cause instanceof NetworkError)
        throw new ApiError("unreachable", describeRpcFailure(cause, "The leader"), { cause });
      const code = codeOf(cause);
      throw new ApiError(isProblemCode(code) ? code : "invalid", messageOf(cause), { cause });
    }
  };
}
