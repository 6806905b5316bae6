import { selectChanges, startController } from "../../../../lib/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { PrestartHook } from "../../../../node/feature.ts";
import { withOriginLabel } from "../log-origin.ts";
import { LogSaver } from "../log-saver.ts";
import { SavedLogStore } from "../saved-log-store.ts";
import { SavedLogFiles } from "./saved-log-files.ts";

const pruneIntervalMs = 60_000;
/** Batches the changes of a deploy. Readers do not depend on pruning. */
const pruneDelayMs = 2_000;

/** Saves the log of every container that is removed from now on, whatever removes it. */
export function startSavingLogs(context: NodeContext) {
  const { state, runtime, paths, clock, resources } = context;
  const logger = context.logger.child({ part: "logs" });
  const store = new SavedLogStore(context, new SavedLogFiles(paths.savedLogs, logger));
  const saver = resources.use(new LogSaver({ ...context, logger }, store));
  runtime.setRemovalHook?.((container) => saver.beginSave(container));
  resources.use(
    startController({
      watch: [selectChanges(state, ({ services, objects }) => [services, objects])],
      reconcile: (options) => store.prune(options),
      delayMs: pruneDelayMs,
      resyncMs: pruneIntervalMs,
      retryMaxMs: pruneIntervalMs,
      failureMessage: "cannot prune the saved logs; will retry",
      clock,
      logger,
    }),
  );
  const prestart: PrestartHook = async (request) => withOriginLabel(state.get(), request);
  return { saver, prestart };
}
