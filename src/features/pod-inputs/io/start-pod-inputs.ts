import { existsSync } from "node:fs";
import { withQuietChanges } from "../../../lib/cell.ts";
import { abortOnDispose, selectChanges, startController } from "../../../lib/index.ts";
import { removeExecDirectory } from "../../../lib/io/exec-directory.ts";
import { lazy } from "../../../lib/lazy.ts";
import { tasksOnNode } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { podFilesPath, sharedPodFilesPath } from "../../../node/paths.ts";
import type { PrestartHooks } from "../../../node/prestart.ts";
import { createNodeSigner } from "../../../transport/io/pki/node-signer.ts";
import { mountPodFiles } from "./mount-pod-files.ts";
import type { PodInputsDeps } from "./pod-inputs.ts";

const debounceMs = 200;
const retryMaxMs = 15_000;
/** How often the containers of a stopping pod are checked. */
const exitPollMs = 3_000;
/** How often files that another program has deleted are written again. */
const repairIntervalMs = 10_000;

/** Returns a prestart hook that wraps `bindVolumes`. The rest is loaded with the node's first pod. */
export function startPodInputs(
  context: NodeContext,
  sources: Pick<PodInputsDeps, "valueSets" | "readApiAuthority">,
): PrestartHooks["podInputs"] {
  const { self, state, isSettled, removedBy, clock, logger, resources } = context;
  const own = podFilesPath(self);
  const shared = sharedPodFilesPath(self);
  resources.defer(async () => {
    if (removedBy.get() === undefined) return;
    for (const directory of [own, shared]) await removeExecDirectory(directory);
  });
  const signal = abortOnDispose(resources);
  const load = lazy(async () => {
    const { PodInputs } = await import("./pod-inputs.ts");
    const inputs = new PodInputs({
      ...context,
      ...sources,
      locations: { own, shared, prepareOwn: () => mountPodFiles(own, context) },
      signer: createNodeSigner(context.identity),
    });
    const localEdits = selectChanges(withQuietChanges(state), (now) =>
      tasksOnNode(now, self).map(({ id }) => now.podEdits?.get(id)),
    );
    const controller = startController({
      watch: [
        isSettled,
        localEdits,
        selectChanges(state, (now) => [now.objects, tasksOnNode(now, self)]),
      ],
      reconcile: async (options) => {
        if (!isSettled.get()) return;
        if (await inputs.removeEnded(options)) controller.wakeAfter(exitPollMs);
        await inputs.refresh(options);
      },
      delayMs: debounceMs,
      resyncMs: repairIntervalMs,
      retryMaxMs,
      failureMessage: "failed to update the projected files of pods; will retry",
      clock,
      logger,
      signal,
    });
    return { inputs, controller };
  });
  if (existsSync(own) || existsSync(shared)) load().catch(context.onFatal);
  return async (request, bindVolumes, options) => {
    if (request.pod === undefined) return await bindVolumes(request, options);
    const { inputs, controller } = await load();
    // A source may change, or the task may stop, while its files are written.
    return await inputs.prepare(request, bindVolumes, options).finally(() => controller.wake());
  };
}
