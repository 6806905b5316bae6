// What a daemon runs while it waits at the start barrier.

import { ApiError } from "../api/contract/problem.ts";
import { bindHandlers } from "../api/server/handler.ts";
import type { AuditJournalWriter } from "../features/audit/io/audit-journal-writer.ts";
import { startAuditOutbox } from "../features/audit/io/start-audit.ts";
import { recoveryHandlers } from "../features/nodes/recovery-handlers.ts";
import { type Abortable, Cell, deadline, whenCell } from "../lib/index.ts";
import { QuorumRecovery } from "../node/consensus/recovery.ts";
import {
  type StartBarrier,
  type StartBarrierOptions,
  startBarrierLoop,
} from "../node/consensus/start-barrier.ts";
import type { LocalContext, NodeContext } from "../node/context.ts";
import { serveApi } from "../node/serve-api.ts";

export type BarrierContext = LocalContext &
  StartBarrierOptions &
  Pick<NodeContext, "tokenClock"> & { readonly audit: AuditJournalWriter };

/** Long enough for an election, so that an ordinary wait shows the operator no error. */
const quietMs = 3_000;

/** Resolves once `isPassable` holds. It is checked when the state or the leadership changes. */
export async function waitAtBarrier(
  context: BarrierContext,
  isPassable: () => boolean,
): Promise<void> {
  const { state, isLeader, raft, clock, logger, signal } = context;
  await using resources = new AsyncDisposableStack();
  const mayPass = new Cell(isPassable());
  for (const source of [state, isLeader])
    resources.defer(source.subscribe(() => mayPass.set(isPassable())));
  const barrier = resources.use(startBarrierLoop(context));
  using quiet = deadline(clock, { timeoutMs: quietMs, signal });
  await whenCell(mayPass, Boolean, quiet).catch(() => signal.throwIfAborted());
  if (!mayPass.get()) {
    logger.warn({}, (await explainWait(context, barrier, context)).message);
    await serveRecovery({ ...context, resources }, barrier);
    await whenCell(mayPass, Boolean, { signal });
  }
  // Otherwise a restart without a quorum would wait here again.
  await raft.saveApplied();
}

/** Serves `skein recover`. Every other route answers with the reason for the wait. */
async function serveRecovery(context: BarrierContext, barrier: StartBarrier): Promise<void> {
  const handlers = bindHandlers(recoveryHandlers, new QuorumRecovery(context));
  const explainMissingRoute = (request: Abortable) => explainWait(context, barrier, request);
  await serveApi(context, {
    handlers,
    explainMissingRoute,
    recordAudit: startAuditOutbox(context, context.audit),
  });
}

async function explainWait(
  { state }: BarrierContext,
  barrier: StartBarrier,
  options: Abortable,
): Promise<ApiError> {
  if (state.get().clusterId === "") {
    return new ApiError(
      "unreachable",
      "This node has not received the cluster's state yet. Check that it reaches the other nodes, and that a majority of the voters is up.",
    );
  }
  const remedy = await barrier.explain(options);
  // With `unreachable`, a client would try its other hosts and not show the remedy.
  if (remedy !== undefined) return new ApiError("conflict", remedy, { reason: "upgrade_pending" });
  return new ApiError(
    "unreachable",
    "The daemon is upgrading the cluster's state. Try again shortly.",
  );
}
