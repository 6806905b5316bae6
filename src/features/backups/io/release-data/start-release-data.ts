// Starts the restore points of releases. Their code is loaded when a release or a copy needs it.

import { existsSync } from "node:fs";
import { type Abortable, selectChanges, startController } from "../../../../lib/index.ts";
import { systemRandom } from "../../../../lib/io/system.ts";
import { lazy } from "../../../../lib/lazy.ts";
import { runWhile } from "../../../../lib/run-while.ts";
import { listAwaitingSave } from "../../../../model/state/restore-points/progress.ts";
import { restorePointsPath } from "../../../../node/paths.ts";
import { serveVolumeRpc } from "../../../volumes/io/volume-rpc.ts";
import {
  assessRequestSchema,
  type DataNodes,
  refusalsSchema,
  saveReplySchema,
  saveStepSchema,
} from "../../release-data/save-steps.ts";
import { startWitness } from "../../release-data/witness.ts";
import type { BackupContext } from "../backup-peers.ts";

const protocols = {
  assess: { id: "/skein/point-assess/1", request: assessRequestSchema, response: refusalsSchema },
  step: { id: "/skein/point-step/1", request: saveStepSchema, response: saveReplySchema },
};

/** Few disks take the reserve of restore points in less. */
const sweepMs = 2_000;

export function startReleaseData(context: BackupContext) {
  const { state, isLeader, isSettled, dataDirectory, clock, logger } = context;
  const load = lazy(async () => new (await import("./node-points.ts")).NodePoints(context));
  const assess = serveVolumeRpc(context, protocols.assess, async function* ({ places }, options) {
    yield await (await load()).assess(places, options);
  });
  const runStep = serveVolumeRpc(context, protocols.step, async function* (step, options) {
    yield await (await load()).runStep(step, options);
  });
  const nodes: DataNodes = {
    assess: (node, places, options) => readReply(assess(node, { places }, options)),
    runStep: (...request) => readReply(runStep(...request)),
    backUp: async (node, volume, options) => {
      const steps = context.backups.backUp(node, { volume, init: false }, options);
      const stored = [];
      for await (const { backup, node: name } of steps)
        if (backup) stored.push({ volume: backup.volume, node: name, id: backup.id });
      return stored;
    },
  };
  const running = new AsyncDisposableStack();
  running.use(startWitness(context));
  running.use(
    runWhile({
      name: "the restore points of releases",
      watch: [state, isLeader],
      isNeeded: () => isLeader.get() && listAwaitingSave(state.get()).length > 0,
      start: async () => {
        const { startSaveLoop } = await import("../../release-data/save-loop.ts");
        return startSaveLoop({ ...context, nodes, random: systemRandom });
      },
      clock,
      logger,
    }),
  );
  const mayHavePoints = () =>
    state.get().restorePoints !== undefined || existsSync(restorePointsPath(dataDirectory));
  const sweeper = running.use(
    startController({
      watch: [isSettled, selectChanges(state, (now) => [now.restorePoints, now.releases])],
      reconcile: async (options: Abortable) => {
        if (!isSettled.get() || !mayHavePoints()) return;
        if (await (await load()).sweep(options)) sweeper.wakeAfter(sweepMs);
      },
      retryMaxMs: 5 * sweepMs,
      failureMessage: "cannot delete the restore points that have to go",
      clock,
      logger,
    }),
  );
  return Object.assign(running, { assess: nodes.assess });
}

async function readReply<Reply>(replies: AsyncIterable<Reply>): Promise<Reply> {
  const [reply] = await Array.fromAsync(replies);
  if (reply === undefined) throw new Error("A node has ended its reply early.");
  return reply;
}
