import { systemClock as clock } from "../../../lib/io/system.ts";
import type { StoreWitness } from "../../../model/state/index.ts";
import type { Base } from "../../../node/base.ts";
import { openEventJournal } from "./event-journal.ts";
import { EventRecorder } from "./event-recorder.ts";

/** Opens the history, and writes down from now on what the log brings. Before the log starts. */
export async function startEvents(
  { self, settings, version, paths, store, logger }: Base,
  { audit, starting }: { readonly audit: StoreWitness; readonly starting: AsyncDisposableStack },
): Promise<EventRecorder> {
  const journal = starting.use(
    await openEventJournal({
      directory: paths.events,
      self,
      clock,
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
  store.tell(recorder, audit);
  // The log has stopped by then: what it brought is in the history.
  starting.defer(() => journal.mark(store.state.get().index));
  return recorder;
}
