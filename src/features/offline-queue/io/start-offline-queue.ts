import { ApiError, type QueuedChangeView } from "../../../api/contract/index.ts";
import { auditEntry, type RecordAudit } from "../../../api/server/audit.ts";
import type { SubmitOrQueue } from "../../../api/server/commit.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning, type WarningText } from "../../../model/reasons/warning.ts";
import { compareText, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import {
  affectedNamespaces,
  affectedServices,
  ChangeQueueError,
  ChangeSubmitter,
  isQueueableCommand,
  type QueueableCommand,
  type QueuedChange,
} from "../index.ts";
import { type QueuedChangeSummary, QueueEventWatcher } from "../queue-events.ts";
import { type OfflineQueue, queuedChangeObject, queueHandlers } from "../queue-handlers.ts";
import { openChangeQueue } from "./queue-file.ts";

/**
 * Starts the offline queue, which stores changes while there is no quorum and commits them later.
 */
export function startOfflineQueue(
  context: NodeContext,
  events: EventRecorder,
  recordAudit: RecordAudit,
): {
  readonly handlers: Handlers<"offlineQueue">;
  readonly change: SubmitOrQueue;
  readonly hasQueuedChanges: (namespace: string) => boolean;
  readonly views: OfflineQueue["views"];
  readonly statusWarnings: () => readonly NodeWarning[];
  /** The subset of `statusWarnings` about lost changes, which `views` cannot show. */
  readonly losses: () => readonly NodeWarning[];
} {
  const { self, state, paths, raft, submit, logger, onFatal, resources } = context;
  const log = logger.child({ part: "intents" });
  let damaged: WarningText | undefined;
  const queue = openChangeQueue({
    file: paths.queuedChanges,
    onFatal,
    onDamaged: (movedTo) => {
      damaged = (node = "this node") =>
        `The changes queued on ${node} are unreadable; the file was moved to ${movedTo}. Submit them again.`;
      log.error({ movedTo }, "queued changes unreadable; submit them again");
    },
  });
  const submitter = resources.use(
    new ChangeSubmitter({ ...context, queue, log: raft.status, logger: log }),
  );
  const watcher = resources.use(
    new QueueEventWatcher({
      changes: {
        get: () => queue.changes.get().map(summarize),
        subscribe: (listener) => queue.changes.subscribe(listener),
      },
      node: () => nodeName(state.get(), self),
      note: (draft) => events.note(draft),
    }),
  );
  const toView = (queued: QueuedChange): QueuedChangeView => ({
    number: queued.number,
    node: nodeName(state.get(), self),
    change: describe(queued.command),
    services: [...affectedServices(queued.command)],
    author: queued.author,
    takenAt: formatIsoTime(queued.takenAtMs),
    state: queued.refusal === undefined ? "waiting" : "refused",
    ...(queued.refusal && { refusal: queued.refusal.message }),
    message: formatStatus(queued, queue.findBlocker(queued), raft.status.get().hasQuorum),
  });
  const views = () => queue.changes.get().map(toView);
  const losses = () => (damaged === undefined ? [] : [nodeWarning("queue_unreadable", damaged)]);
  return {
    losses,
    statusWarnings: () => [...losses(), ...submitter.warnings()],
    change: async (command, options) => {
      if (!isQueueableCommand(command)) return await submit(command, options);
      const outcome = await submitter.submit(command, options);
      if (outcome.kind !== "queued") return outcome;
      const view = toView(outcome.change);
      recordAudit(auditEntry("queue", queuedChangeObject(view.number), view.change), options);
      throw new ApiError("queued", formatQueuedMessage(view));
    },
    hasQueuedChanges: (namespace) =>
      queue.changes.get().some(({ command }) => affectedNamespaces(command).has(namespace)),
    views,
    handlers: bindHandlers(queueHandlers, {
      views,
      cancel: async (number) => {
        const undo = watcher.markCancelled(number);
        const cancelled = submitter.cancel(number).catch((error: unknown) => {
          undo();
          return asApiError(error);
        });
        return toView(await cancelled);
      },
      apply: async (number, actor) => {
        if (!raft.status.get().hasQuorum) {
          throw new ApiError(
            "no_quorum",
            "There is no quorum, so the change stays queued; see: skein queue ls. If the voters are permanently lost: skein recover",
          );
        }
        const remaining = await submitter.retry(number, actor).catch(asApiError);
        return remaining === undefined ? undefined : toView(remaining);
      },
    }),
  };
}

function summarize({ number, command, refusal }: QueuedChange): QueuedChangeSummary {
  const services = affectedServices(command);
  return { number, change: describe(command), services, refusal: refusal?.message };
}

function formatQueuedMessage({ number, node, change }: QueuedChangeView): string {
  return [
    `Queued: no quorum. "${change}" is stored on ${node} as change ${number}`,
    "and is applied once quorum returns; if the voters are permanently lost: skein recover.",
    `Containers keep running unless they are fenced. See: skein queue ls; to cancel: skein queue cancel ${number}`,
  ].join(" ");
}

function formatStatus(
  { refusal }: QueuedChange,
  blocker: QueuedChange | undefined,
  hasQuorum: boolean,
): string {
  if (refusal !== undefined) {
    const kind = refusal.code === "conflict" ? "Conflict" : "Refused";
    return `${kind}: ${refusal.message}`;
  }
  if (blocker !== undefined) return `Queued: after ${blocker.number}, which needs a decision`;
  return hasQuorum ? "Queued: being committed" : "Queued: no quorum";
}

/** Formats a change as the CLI command that would make it. */
function describe(command: QueueableCommand): string {
  switch (command.kind) {
    case "put_services":
      return `up ${affectedServices(command).toSorted(compareText).join(" ")}`;
    case "scale_service":
      return `scale ${command.service}=${command.replicas}`;
    case "remove_services":
      return `rm ${command.services.join(" ")}`;
    case "remove_namespace":
      return `ns rm ${command.namespace}`;
    case "steer_service":
      return `${command.action} ${command.service}`;
    case "roll_back_service":
      return `rollback ${command.service}${command.revision === undefined ? "" : ` --to ${command.revision}`}`;
  }
}

function asApiError(error: unknown): never {
  if (!(error instanceof ChangeQueueError) || error.code === "disk_full") throw error;
  const code = error.code === "not_found" ? "not_found" : "conflict";
  throw new ApiError(code, error.message, { cause: error });
}
