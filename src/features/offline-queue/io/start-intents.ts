import { ApiError, type QueuedChangeView } from "../../../api/contract/index.ts";
import type { AuditRecorder } from "../../../api/server/audit.ts";
import type { SubmitOrQueue } from "../../../api/server/commit.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { timeText } from "../../../lib/time-text.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning, type WarningText } from "../../../model/reasons/warning.ts";
import { compareText, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import {
  type Intent,
  type IntentCommand,
  IntentDesk,
  IntentError,
  isIntentCommand,
  namespacesOf,
  servicesOf,
} from "../index.ts";
import { IntentWatch, type ToldIntent } from "../intent-events.ts";
import { type QueuedChanges, queuedChange, queueHandlers } from "../queue-handlers.ts";
import { openIntentQueue } from "./intent-file.ts";

/**
 * Starts the offline queue, which stores changes while there is no quorum and commits them later.
 */
export function startIntents(
  context: NodeContext,
  events: EventRecorder,
  noteDeed: AuditRecorder,
): {
  readonly handlers: Handlers<"offlineQueue">;
  readonly change: SubmitOrQueue;
  readonly hasQueuedChanges: (namespace: string) => boolean;
  readonly views: QueuedChanges["views"];
  readonly statusWarnings: () => readonly NodeWarning[];
  /** The subset of `statusWarnings` about lost changes, which `views` cannot show. */
  readonly losses: () => readonly NodeWarning[];
} {
  const { self, state, paths, raft, submit, logger, onFatal, resources } = context;
  const log = logger.child({ part: "intents" });
  let damaged: WarningText | undefined;
  const queue = openIntentQueue({
    file: paths.intents,
    onFatal,
    onDamaged: (movedTo) => {
      damaged = (node = "this node") =>
        `The changes queued on ${node} are unreadable; the file was moved to ${movedTo}.`;
      log.error({ movedTo }, "queued changes unreadable");
    },
  });
  const desk = resources.use(new IntentDesk({ ...context, queue, log: raft.status, logger: log }));
  const watch = resources.use(
    new IntentWatch({
      intents: {
        get: () => queue.intents.get().map(toldOf),
        subscribe: (listener) => queue.intents.subscribe(listener),
      },
      node: () => nodeName(state.get(), self),
      note: (draft) => events.note(draft),
    }),
  );
  const viewOf = (intent: Intent): QueuedChangeView => ({
    number: intent.number,
    node: nodeName(state.get(), self),
    change: describe(intent.command),
    services: [...servicesOf(intent.command)],
    author: intent.author,
    takenAt: timeText(intent.takenAtMs),
    state: intent.refusal === undefined ? "waiting" : "refused",
    ...(intent.refusal && { refusal: intent.refusal.message }),
    message: messageOf(intent, queue.blockerOf(intent), raft.status.get().hasQuorum),
  });
  const views = () => queue.intents.get().map(viewOf);
  const losses = () => (damaged === undefined ? [] : [nodeWarning("queue_unreadable", damaged)]);
  return {
    losses,
    statusWarnings: () => [...losses(), ...desk.warnings()],
    change: async (command, options) => {
      if (!isIntentCommand(command)) return await submit(command, options);
      const outcome = await desk.change(command, options);
      if (outcome.kind !== "queued") return outcome;
      const view = viewOf(outcome.intent);
      const details = [view.change];
      noteDeed({ action: "queue", object: queuedChange(view.number), details }, options);
      throw new ApiError("queued", queuedText(view));
    },
    hasQueuedChanges: (namespace) =>
      queue.intents.get().some(({ command }) => namespacesOf(command).has(namespace)),
    views,
    handlers: bindHandlers(queueHandlers, {
      views,
      cancel: async (number) => {
        const undo = watch.cancelling(number);
        const cancelled = desk.cancel(number).catch((error: unknown) => {
          undo();
          return asApiError(error);
        });
        return viewOf(await cancelled);
      },
      apply: async (number, asking) => {
        if (!raft.status.get().hasQuorum) {
          throw new ApiError(
            "no_quorum",
            "There is no quorum, so the change stays queued; see: skein queue ls. If the voters are permanently lost: skein recover",
          );
        }
        const left = await desk.release(number, asking).catch(asApiError);
        return left === undefined ? undefined : viewOf(left);
      },
    }),
  };
}

function toldOf({ number, command, refusal }: Intent): ToldIntent {
  const services = servicesOf(command);
  return { number, change: describe(command), services, refusal: refusal?.message };
}

function queuedText({ number, node, change }: QueuedChangeView): string {
  return [
    `Queued: no quorum. "${change}" is stored on ${node} as change ${number}`,
    "and is applied once quorum returns; if the voters are permanently lost: skein recover.",
    `Containers keep running. See: skein queue ls; to cancel: skein queue cancel ${number}`,
  ].join(" ");
}

function messageOf({ refusal }: Intent, blocker: Intent | undefined, hasQuorum: boolean): string {
  if (refusal !== undefined) {
    const kind = refusal.code === "conflict" ? "Conflict" : "Refused";
    return `${kind}: ${refusal.message}`;
  }
  if (blocker !== undefined) return `Queued: after ${blocker.number}, which needs a decision`;
  return hasQuorum ? "Queued: being committed" : "Queued: no quorum";
}

/** Formats a change as the CLI command that would make it. */
function describe(command: IntentCommand): string {
  switch (command.kind) {
    case "put_services":
      return `up ${servicesOf(command).toSorted(compareText).join(" ")}`;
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
  if (!(error instanceof IntentError) || error.code === "disk_full") throw error;
  const code = error.code === "not_found" ? "not_found" : "conflict";
  throw new ApiError(code, error.message, { cause: error });
}
