// Prints the progress of image pulls and transfers between nodes.

import type { ImageTransfer } from "../../api/contract/index.ts";
import { systemClock, timeoutSignal } from "../../lib/io/system.ts";
import { formatBytes, formatElapsed } from "../../lib/units.ts";
import type { Session } from "../session/session.ts";
import { shortImage } from "./table.ts";

const initialPollMs = 1_500;
/** Polling slows down to this interval, so that a long transfer prints fewer lines. */
const maxPollMs = 6_000;
const timeoutMs = 2_500;

/** Prints progress until disposed. */
export function watchTransfers(
  session: Pick<Session, "client" | "signal" | "now" | "note">,
  filter: { readonly namespace?: string; readonly image?: string },
): Disposable {
  const done = new AbortController();
  const signal = AbortSignal.any([session.signal, done.signal]);
  const startedAt = session.now();
  let printed = new Set<string>();
  const poll = async () => {
    const all = await session.client.call("imageTransfers", {
      query: { namespace: filter.namespace },
      signal,
    });
    signal.throwIfAborted();
    const lines = new Set(
      all.filter(({ image }) => image.startsWith(filter.image ?? "")).map(formatTransfer),
    );
    const elapsed = formatElapsed(session.now() - startedAt);
    for (const line of lines.difference(printed)) session.note(`${elapsed}  ${line}\n`);
    printed = lines;
  };
  const watch = async () => {
    for (let pauseMs = initialPollMs; ; pauseMs = Math.min(pauseMs * 1.1, maxPollMs)) {
      await systemClock.sleep(pauseMs, { signal });
      await poll();
    }
  };
  // The command itself reports an unreachable daemon.
  watch().catch(() => undefined);
  return { [Symbol.dispose]: () => done.abort() };
}

/** Fetches the active transfers. Best effort: empty if the daemon is unreachable or too slow. */
export async function fetchTransfers(
  session: Session,
  namespace?: string,
): Promise<readonly ImageTransfer[]> {
  const signal = timeoutSignal(timeoutMs, session.signal);
  return await session.client
    .call("imageTransfers", { query: { namespace }, signal })
    .catch(() => []);
}

export function formatTransfer(transfer: ImageTransfer): string {
  const { image, node, from } = transfer;
  return `${shortImage(image)} from ${from ?? "its registry"} to ${node}: ${formatProgress(transfer)}`;
}

function formatProgress({ step, bytes: received, totalBytes, isTotalOpen }: ImageTransfer): string {
  if (totalBytes === 0) return step;
  if (step !== "fetching" && step !== "pulling") return `${step} ${formatBytes(totalBytes)}`;
  return `${formatBytes(received)} of ${isTotalOpen ? "at least " : ""}${formatBytes(totalBytes)}`;
}
