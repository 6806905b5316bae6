import { join } from "node:path";
import type { AuditHandlers } from "../../../api/contract/contract.ts";
import type { NoteDeed } from "../../../api/server/server.ts";
import { messageOf, type ReadableCell, runReconcileLoop, Wakeup } from "../../../lib/index.ts";
import { systemClock as clock, systemRandom as random } from "../../../lib/io/system.ts";
import { askerOf, type Observations } from "../../../model/state/index.ts";
import type { Base, Submit } from "../../../node/base.ts";
import type { RaftRunner } from "../../../raft/index.ts";
import type { PeerNetwork } from "../../../transport/index.ts";
import { openEventJournal } from "../../events/io/event-journal.ts";
import { auditLimits } from "../index.ts";
import { AuditGaps } from "./audit-gaps.ts";
import { auditView } from "./audit-view.ts";
import { AuditWitness } from "./audit-witness.ts";
import { DeedNotes } from "./deed-notes.ts";

/** The folder is named after the format of what is in it. */
const format = "1";
const resyncMs = 3_600_000;
const retryMaxMs = 300_000;
/** How long a question waits for what is being copied; the copying goes on. */
const patienceMs = 10_000;

/** Opens the audit, for the store to tell. Before the log starts. */
export async function openAudit(
  { self, paths, store, logger }: Base,
  starting: AsyncDisposableStack,
): Promise<AuditWitness> {
  const journal = starting.use(
    await openEventJournal({
      directory: join(paths.audit, format),
      limits: auditLimits,
      self,
      clock,
      logger: logger.child({ part: "audit" }),
    }),
  );
  starting.defer(() => journal.mark(store.state.get().index));
  return new AuditWitness(journal, clock);
}

type AuditParts = {
  readonly audit: AuditWitness;
  readonly network: PeerNetwork;
  readonly raft: RaftRunner;
  readonly observations: ReadableCell<Observations>;
  readonly submit: Submit;
  readonly starting: AsyncDisposableStack;
};

/** Answers questions about the audit, and notes in it what is done beside the log. */
export function startAudit(
  base: Base,
  parts: AuditParts,
): { readonly handlers: AuditHandlers; readonly note: NoteDeed } {
  const { self, paths, store } = base;
  const { audit, raft, submit, starting } = parts;
  const { journal } = audit;
  const logger = base.logger.child({ part: "audit" });
  const notes = starting.use(
    new DeedNotes({
      ...{ self, journal, file: join(paths.audit, "waiting.json"), state: store.state },
      ...{ log: raft.status, submit, clock, random, logger },
    }),
  );
  const gaps = startFilling({ ...base, logger }, parts);
  return {
    note: (deed, asking) => notes.note(deed, askerOf(store.state.get(), { ...asking, self })),
    handlers: {
      listAudit: async (request) => {
        const waited = new AbortController();
        const signal = AbortSignal.any([request.signal, waited.signal]);
        // The answer says whether it is whole.
        await Promise.race([gaps.fill(), clock.sleep(patienceMs, { signal })])
          .catch(() => undefined)
          .finally(() => waited.abort());
        return await auditView(journal, request);
      },
    },
  };
}

/** Voters fill their gaps unasked; of a thousand others, each does when somebody asks it. */
function startFilling({ self, store, logger }: Base, parts: AuditParts): AuditGaps {
  const { audit, network, raft, observations, starting } = parts;
  const { journal } = audit;
  const stopping = new AbortController();
  const { signal } = stopping;
  const voters = () => raft.status.get().voters;
  const { state } = store;
  const gaps = new AuditGaps({
    self,
    network,
    journal,
    state,
    observations,
    voters,
    logger,
    signal,
  });
  const isDue = () => journal.gaps.length > 0 && voters().includes(self);
  const wakeup = new Wakeup();
  audit.onGap = () => {
    if (isDue()) wakeup.wake();
  };
  starting.defer(raft.status.subscribe(audit.onGap));
  const reconcile = async () => {
    if (isDue()) await gaps.fill();
  };
  const onError = (error: unknown, retryInMs: number) =>
    logger.debug({ error: messageOf(error), retryInMs }, "audit not whole yet");
  const loop = { reconcile, onError, clock, resyncMs, retryMaxMs };
  const running = runReconcileLoop(wakeup, loop, signal);
  starting.defer(async () => {
    stopping.abort();
    await running;
  });
  return gaps;
}
