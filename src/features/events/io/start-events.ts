import type { Agent, TaskIncident } from "../../../agent/index.ts";
import type { StoreObserver } from "../../../model/state/index.ts";
import type { LocalContext, NodeContext } from "../../../node/context.ts";
import type { Scheduling } from "../../../node/start-scheduler.ts";
import { taskEventFields } from "../index.ts";
import { openEventJournal } from "./event-journal.ts";
import { EventRecorder } from "./event-recorder.ts";

/**
 * Opens the event journal and starts recording committed entries. Must be called before Raft
 * starts.
 */
export async function startEvents(
  { self, settings, version, paths, store, clock, expiryClock, logger, resources }: LocalContext,
  audit: StoreObserver,
): Promise<EventRecorder> {
  const journal = resources.use(
    await openEventJournal({
      directory: paths.events,
      self,
      clock,
      expiryClock,
      logger: logger.child({ part: "events" }),
    }),
  );
  const recorder = new EventRecorder({
    self,
    name: settings.name,
    version,
    journal,
    state: store.state,
    clock,
  });
  store.setObservers(recorder, audit);
  // Raft has stopped by then, so every applied entry is recorded.
  resources.defer(() => journal.mark(store.state.get().index));
  return recorder;
}

/** Records events for the changes that this node observes from now on. */
export function recordObservations(
  { gossip, raft, observations, resources }: NodeContext,
  recorder: EventRecorder,
  sources: Pick<Agent, "statuses"> & Pick<Scheduling, "explanations">,
): void {
  resources.defer(
    recorder.watch({
      ...sources,
      members: gossip.members,
      log: raft.status,
      isUpgrading: (node) => observations.get().reports.get(node)?.isUpgrading === true,
    }),
  );
}

/** Records an incident of the agent as an event of its task. */
export function recordIncident(
  { self, state, settings }: NodeContext,
  recorder: EventRecorder,
  { taskId, ...incident }: TaskIncident,
): void {
  const { placedAtMs: _, ...task } = taskEventFields(state.get(), taskId);
  recorder.note({ ...incident, ...task, node: state.get().nodes.get(self)?.name ?? settings.name });
}
