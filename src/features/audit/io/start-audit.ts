// Opens the audit journal, and starts its API handler, outbox and backfill.

import { join } from "node:path";
import type { RecordAudit } from "../../../api/server/audit.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { filterChanges, startController } from "../../../lib/index.ts";
import { resolveActor } from "../../../model/state/index.ts";
import type { LocalContext, NodeContext } from "../../../node/context.ts";
import { openEventJournal } from "../../events/io/event-journal.ts";
import { auditLimits } from "../index.ts";
import { AuditBackfill } from "./audit-backfill.ts";
import { auditHandlers } from "./audit-handlers.ts";
import { AuditJournalWriter } from "./audit-journal-writer.ts";
import { AuditOutbox } from "./audit-outbox.ts";

/** The storage format version, used as the directory name. */
const format = "1";
const resyncMs = 3_600_000;
const retryMaxMs = 300_000;

/** Opens the audit journal and returns its store listener. Must be called before Raft starts. */
export async function openAudit(context: LocalContext): Promise<AuditJournalWriter> {
  const { self, paths, state, clock, expiryClock, logger, resources } = context;
  const journal = resources.use(
    await openEventJournal({
      directory: join(paths.audit, format),
      limits: auditLimits,
      isDurable: true,
      self,
      clock,
      expiryClock,
      logger: logger.child({ part: "audit" }),
    }),
  );
  resources.defer(() => journal.mark(state.get().index));
  return new AuditJournalWriter(journal, clock);
}

/** Serves audit queries, and records actions that do not go through the Raft log. */
export function startAudit(
  context: NodeContext,
  audit: AuditJournalWriter,
): { readonly handlers: Handlers<"audit">; readonly note: RecordAudit } {
  const { journal } = audit;
  const note = startAuditOutbox(context, audit);
  const logger = context.logger.child({ part: "audit" });
  const backfill = startBackfill({ ...context, logger }, audit);
  return {
    note,
    handlers: bindHandlers(auditHandlers, { journal, backfill, clock: context.clock }),
  };
}

/** Returns the function that records an action which does not go through the Raft log. */
export function startAuditOutbox(
  context: LocalContext & Pick<NodeContext, "raft" | "submit">,
  { journal }: AuditJournalWriter,
): RecordAudit {
  const { self, paths, state, raft, logger, resources } = context;
  const outbox = resources.use(
    new AuditOutbox({
      ...context,
      journal,
      file: join(paths.audit, "waiting.json"),
      log: raft.status,
      logger: logger.child({ part: "audit" }),
    }),
  );
  return (record, caller) => outbox.add(record, resolveActor(state.get(), { ...caller, self }));
}

/** Voters backfill eagerly. The other nodes, which may be many, do so only when queried. */
function startBackfill(context: NodeContext, audit: AuditJournalWriter): AuditBackfill {
  const { self, raft, clock, logger, resources } = context;
  const { journal } = audit;
  const voters = () => raft.status.get().voters;
  const isDue = () => journal.gaps.length > 0 && voters().includes(self);
  const controller = startController({
    watch: [filterChanges([raft.status], isDue)],
    reconcile: async () => {
      if (isDue()) await backfill.fill();
    },
    resyncMs,
    retryMaxMs,
    failureMessage: "audit backfill incomplete",
    failureLevel: "debug",
    clock,
    logger,
  });
  resources.use(controller);
  const backfill: AuditBackfill = new AuditBackfill({
    ...context,
    journal,
    voters,
    signal: controller.signal,
  });
  audit.onGap = () => controller.wake();
  return backfill;
}
