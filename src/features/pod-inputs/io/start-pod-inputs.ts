import { existsSync } from "node:fs";
import type { Container } from "../../../agent/runtime/index.ts";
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
) {
  const { self, state, isSettled, removedBy, clock, logger, resources } = context;
  const own = podFilesPath(self);
  const shared = sharedPodFilesPath(self);
  const messageDirectory = context.paths.terminationMessages;
  resources.defer(async () => {
    if (removedBy.get() === undefined) return;
    for (const directory of [own, shared, messageDirectory]) await removeExecDirectory(directory);
  });
  const signal = abortOnDispose(resources);
  const load = lazy(async () => {
    const { PodInputs } = await import("./pod-inputs.ts");
    const inputs = new PodInputs({
      ...context,
      ...sources,
      locations: { own, shared, prepareOwn: () => mountPodFiles(own, context) },
      messageDirectory,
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
  if ([own, shared, messageDirectory].some(existsSync)) load().catch(context.onFatal);
  const prestart: PrestartHooks["podInputs"] = async (request, bindVolumes, options) => {
    if (request.pod === undefined) return await bindVolumes(request, options);
    const { inputs, controller } = await load();
    // A source may change, or the task may stop, while its files are written.
    return await inputs.prepare(request, bindVolumes, options).finally(() => controller.wake());
  };
  const readTerminationLog = async (container: Container) =>
    await (await load()).inputs.terminationLogs.read(container);
  return { prestart, readTerminationLog };
}
