// Prints the progress of image pulls and transfers between nodes.

import type { ImageTransfer } from "../../api/contract/index.ts";
import { systemClock, timeoutSignal } from "../../lib/io/system.ts";
import { formatBytes, formatElapsed } from "../../lib/units.ts";
import type { Session } from "../session/session.ts";
import { shortImage } from "./table.ts";

const lookEveryMs = 1_500;
/** Polling slows down to this interval, so that a long transfer prints fewer lines. */
const lookAtLeastEveryMs = 6_000;
const answerMs = 2_500;

/** Prints progress until disposed. */
export function watchTransfers(
  session: Pick<Session, "client" | "signal" | "now" | "note">,
  of: { readonly namespace?: string; readonly image?: string },
): Disposable {
  const done = new AbortController();
  const signal = AbortSignal.any([session.signal, done.signal]);
  const startedAt = session.now();
  let said = new Set<string>();
  const look = async () => {
    const all = await session.client.call("imageTransfers", {
      query: { namespace: of.namespace },
      signal,
    });
    signal.throwIfAborted();
    const lines = new Set(
      all.filter(({ image }) => image.startsWith(of.image ?? "")).map(transferText),
    );
    const elapsed = formatElapsed(session.now() - startedAt);
    for (const line of lines.difference(said)) session.note(`${elapsed}  ${line}\n`);
    said = lines;
  };
  const watch = async () => {
    for (let pauseMs = lookEveryMs; ; pauseMs = Math.min(pauseMs * 1.1, lookAtLeastEveryMs)) {
      await systemClock.sleep(pauseMs, { signal });
      await look();
    }
  };
  // An older daemon lacks the route, and the command itself reports an unreachable one.
  watch().catch(() => undefined);
  return { [Symbol.dispose]: () => done.abort() };
}

/** Fetches the active transfers. Best effort: empty if the daemon is too old or too slow. */
export async function transfersNow(
  session: Session,
  namespace?: string,
): Promise<readonly ImageTransfer[]> {
  const signal = timeoutSignal(answerMs, session.signal);
  return await session.client
    .call("imageTransfers", { query: { namespace }, signal })
    .catch(() => []);
}

export function transferText(transfer: ImageTransfer): string {
  const { image, node, from } = transfer;
  return `${shortImage(image)} from ${from ?? "its registry"} to ${node}: ${progressOf(transfer)}`;
}

function progressOf({ step, bytes: come, totalBytes, isTotalOpen }: ImageTransfer): string {
  if (totalBytes === 0) return step;
  if (step !== "fetching" && step !== "pulling") return `${step} ${formatBytes(totalBytes)}`;
  return `${formatBytes(come)} of ${isTotalOpen ? "at least " : ""}${formatBytes(totalBytes)}`;
}
