// Carries the calls of `leader-calls.ts`. A diff may take minutes, so each is a stream.

import { z } from "zod";
import { ApiError, isProblemCode } from "../../../api/contract/problem.ts";
import { abortOnChange } from "../../../lib/cell.ts";
import { type Abortable, codeOf, messageOf, selectChanges, whenCell } from "../../../lib/index.ts";
import { noLeaderError, waitForLeader } from "../../../node/consensus/wait-for-leader.ts";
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

export function serveLeaderCalls(
  context: NodeContext,
  load: () => Promise<LeaderOperations>,
): CallLeader {
  const { raft, isLeader } = context;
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
    const leader = await waitForLeader(context, { signal });
    try {
      const [response] = await Array.fromAsync(call(leader, { name, request }, { signal }));
      return parseResponse(name, response);
    } catch (cause) {
      if (raft.status.get().leader !== leader) throw noLeaderError();
      if (cause instanceof NetworkError)
        throw new ApiError("unreachable", describeRpcFailure(cause, "The leader"), { cause });
      const code = codeOf(cause);
      throw new ApiError(isProblemCode(code) ? code : "invalid", messageOf(cause), { cause });
    }
  };
}
