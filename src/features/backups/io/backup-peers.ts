// The peer RPCs that list, make and restore backups on another node.

import { z } from "zod";
import { restoreStepSchema } from "../../../api/contract/storage/database-restores.ts";
import {
  type BackupStep,
  backupStepSchema,
  backupViewSchema,
  dataName,
  diskStatusSchema,
} from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, Wakeup } from "../../../lib/index.ts";
import { nodeIdSchema } from "../../../model/state/fsm/id-schemas.ts";
import { serveUnary, unaryProtocol } from "../../../transport/rpc.ts";
import { serveVolumeRpc } from "../../volumes/io/volume-rpc.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { serveBackupParts } from "./backup-sessions.ts";
import type { NodeBackups } from "./node-backups.ts";

const backupsPerResponse = 200;
/** Keeps the connections to the client from looking idle. */
const heartbeatMs = 5_000;

const named = z.object({ volume: dataName });
const access = z.union([
  z.object({ repository: z.string(), secret: z.string() }),
  z.object({ repository: z.string(), credentials: z.string() }),
]);

const backup = backupViewSchema.extend({ id: z.hex() });

const protocols = {
  list: {
    id: "/skein/backup-list/1",
    request: named.extend({ access, mustBeComplete: z.boolean().optional() }),
    response: z.array(backupViewSchema),
  },
  backUp: {
    id: "/skein/backup-create/1",
    request: named.extend({
      init: z.boolean(),
      isForProject: z.boolean().optional(),
      node: nodeIdSchema.optional(),
      within: z.array(z.string()).readonly().optional(),
    }),
    response: backupStepSchema,
  },
  restore: {
    id: "/skein/backup-restore/1",
    request: named.extend({
      access,
      backup,
      replace: z.boolean(),
      author: z.string(),
    }),
    response: backupStepSchema,
  },
  runStep: {
    id: "/skein/restore-step/1",
    request: z.object({
      id: z.string(),
      attempt: z.int(),
      position: z.int(),
      step: restoreStepSchema,
      source: z.object({ access, backup }).optional(),
      author: z.string(),
    }),
    response: backupStepSchema,
  },
};

const inspectProtocol = unaryProtocol({
  id: "/skein/data-inspect/1",
  request: z.object({ name: z.string() }),
  response: diskStatusSchema,
  timeoutMs: 20_000,
});

/** The dependencies of the backup commands. */
export type BackupContext = BackupDeps & { readonly backups: ReturnType<typeof serveBackups> };

export function serveBackups(deps: BackupDeps, load: () => Promise<NodeBackups>) {
  serveBackupParts(deps, async (options) => (await load()).openPart(options));
  return {
    inspect: serveUnary(deps, inspectProtocol, async ({ name }, options) =>
      (await import("./inspect-data.ts")).inspectOwnData(deps, name, options),
    ),
    list: serveVolumeRpc(deps, protocols.list, async function* (request, options) {
      const backups = await (await load()).list(request, options);
      while (backups.length > 0) yield backups.splice(0, backupsPerResponse);
    }),
    backUp: serveVolumeRpc(deps, protocols.backUp, ({ volume, ...request }, options) =>
      streamSteps(deps, volume, options, async (reporting) =>
        (await load()).backUp(volume, { ...request, ...reporting }),
      ),
    ),
    restore: serveVolumeRpc(deps, protocols.restore, (request, options) =>
      streamSteps(deps, request.volume, options, async (reporting) =>
        (await load()).restore(request, reporting),
      ),
    ),
    runStep: serveVolumeRpc(deps, protocols.runStep, (request, options) =>
      streamSteps(deps, "", options, async (reporting) =>
        (await load()).runStep(request, reporting),
      ),
    ),
  };
}

/** Yields the few steps that `work` reports. If the reader leaves, the work is aborted and awaited. */
export async function* streamSteps(
  deps: BackupDeps,
  volume: string,
  options: Abortable,
  work: (options: Reporting) => Promise<void>,
): AsyncGenerator<BackupStep> {
  const { node } = deps.local;
  const left = new AbortController();
  const signal = AbortSignal.any([options.signal, deps.signal, left.signal]);
  const steps: BackupStep[] = [];
  const changed = new Wakeup();
  let isRunning = true;
  const report: Reporting["report"] = (step) => {
    // A slow reader gets only the latest progress of an upload.
    const unread = steps.findLastIndex(
      (queued) => queued.step === "uploading" && queued.volume === step.volume && queued.bytes,
    );
    if (step.step === "uploading" && unread >= 0) steps.splice(unread, 1);
    steps.push({ node, ...step });
    changed.wake();
  };
  const result = work({ signal, report });
  const ended = Promise.allSettled([result]).then(() => {
    isRunning = false;
    changed.wake();
  });
  try {
    while (isRunning && !signal.aborted) {
      changed.reset();
      yield* steps.length > 0 ? steps.splice(0) : [{ step: "working", volume, node }];
      await changed.wait(deps.clock, { atMostMs: heartbeatMs, signal });
    }
    yield* steps;
    await result;
  } finally {
    left.abort();
    await ended;
  }
}
