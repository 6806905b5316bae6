// Carries the commands of a project's backup to another node. The stream is the session: when it
// ends, for whatever reason, that node ends its pause and deletes its copies.

import { z } from "zod";
import { ApiError } from "../../../api/contract/index.ts";
import { backupStepSchema } from "../../../api/contract/storage/volume-backups.ts";
import { messageOf, type NodeId, raceAbort } from "../../../lib/index.ts";
import { decodeMessage, encodeMessage } from "../../../transport/rpc.ts";
import { openDuplex, resetOnAbort, serveDuplex } from "../../../transport/rpc-stream.ts";
import { whileAlive } from "../../volumes/io/volume-rpc.ts";
import { backupCommandSchema, backupReplySchema, type Participant } from "../backup-protocol.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";

const protocol = { id: "/skein/backup-part/1", openTimeoutMs: 10_000 };

const responseSchema = z.union([
  z.object({ step: backupStepSchema }),
  z.object({ reply: backupReplySchema }),
  z.object({ error: z.string() }),
]);

export function serveBackupParts(
  deps: BackupDeps,
  open: (options: Reporting) => Promise<Participant>,
): void {
  serveDuplex(deps, protocol, async (stream, from) => {
    using coordinator = whileAlive(deps, from, deps);
    const left = new AbortController();
    const signal = AbortSignal.any([coordinator.signal, left.signal]);
    using _reset = resetOnAbort(stream, signal);
    // A failed write also ends the frames.
    const send = (response: z.infer<typeof responseSchema>) =>
      stream.send(encodeMessage(response), { signal }).catch(() => undefined);
    const report: Reporting["report"] = (step) =>
      void send({ step: { node: deps.local.node, ...step } });
    await using part = await open({ signal, report });
    let running: Promise<unknown> = Promise.resolve();
    try {
      // A read is always pending, so that a step is cancelled as soon as the coordinator leaves.
      for await (const frame of stream.frames()) {
        const command = decodeMessage(backupCommandSchema, frame);
        running = running
          .then(() => part.run(command, { signal }))
          .then(
            (reply) => send({ reply }),
            (error: unknown) => send({ error: messageOf(error) }),
          );
      }
    } finally {
      left.abort();
      await running;
    }
  });
}

/** @throws NetworkError if the node cannot be reached. */
export async function connectBackupPart(
  deps: BackupDeps,
  node: NodeId,
  options: Reporting,
): Promise<Participant> {
  await using held = new AsyncDisposableStack();
  const { signal } = held.use(whileAlive(deps, node, options));
  const stream = await openDuplex(deps, protocol, node, { signal });
  resetOnAbort(stream, signal);
  const frames = stream.frames()[Symbol.asyncIterator]();
  const run: Participant["run"] = async (command) => {
    await stream.send(encodeMessage(command), { signal });
    for (;;) {
      const frame = await raceAbort(frames.next(), signal);
      if (frame.done) throw new ApiError("unreachable", "Its daemon has ended the backup.");
      const response = decodeMessage(responseSchema, frame.value);
      if ("reply" in response) return response.reply;
      if ("error" in response) throw new ApiError("conflict", response.error);
      options.report(response.step);
    }
  };
  return Object.assign(held.move(), { run });
}
