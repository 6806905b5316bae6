import type { ImageTransfer } from "../../api/index.ts";
import type { Session } from "../session.ts";
import { bytes, shortImage } from "../table.ts";

const lookEveryMs = 1_500;

/** Says how far images have come on their way to machines, until it is disposed of. */
export function watchTransfers(
  session: Session,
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
    const lines = new Set(all.filter(({ image }) => image.startsWith(of.image ?? "")).map(lineOf));
    const seconds = ((session.now() - startedAt) / 1_000).toFixed(1);
    for (const line of lines.difference(said)) session.note(`${seconds.padStart(6)}s  ${line}\n`);
    said = lines;
    timer.refresh();
  };
  // An older daemon does not know the question, and of one that is gone the command itself tells.
  const timer = setTimeout(() => look().catch(() => undefined), lookEveryMs);
  return {
    [Symbol.dispose]: () => {
      clearTimeout(timer);
      done.abort();
    },
  };
}

function lineOf({ image, node, from, step, bytes: come, totalBytes }: ImageTransfer): string {
  const progress = step === "fetching" ? `${bytes(come)} of ${bytes(totalBytes)}` : step;
  return `${shortImage(image)} from ${from ?? "its registry"} to ${node}: ${progress}`;
}
