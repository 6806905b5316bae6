// Saves the synced files of services into a backup, and uploads them again on restore.

import { buffer } from "node:stream/consumers";
import { z } from "zod";
import { upload } from "../../features/file-sync/io/deploy/upload.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import type { Piece } from "../../lib/piece.ts";
import { formatBytes } from "../../lib/units.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";

/** Keeps the base64-encoded blobs within the file size that `restore` accepts. */
const maxBytes = 160 * 2 ** 20;

/** `pieces` maps the digest of each synced-file blob to its base64 content. */
export const savedPiecesSchema = z.object({ pieces: z.record(z.string(), z.string()).optional() });
export type SavedPieces = z.infer<typeof savedPiecesSchema>;

/**
 * Downloads all of a service's blobs or none. The smallest services go first, so that one large
 * directory cannot displace the others.
 */
export async function savePieces(
  { client, signal, note }: Session,
  services: readonly ServiceSpec[],
): Promise<SavedPieces> {
  const saved: Record<string, string> = {};
  let leftBytes = maxBytes;
  for (const spec of services.toSorted((a, b) => sizeOf(piecesOf(a)) - sizeOf(piecesOf(b)))) {
    const leaveOut = (why: string) =>
      note(
        `warning: the files of ${nameOf(spec)} are not in the backup, so keep its project folder. ${why}\n`,
      );
    const wanted = piecesOf(spec).filter(({ digest }) => saved[digest] === undefined);
    if (sizeOf(wanted) > leftBytes) {
      leaveOut(`A backup holds at most ${formatBytes(maxBytes)} of synced files.`);
      continue;
    }
    try {
      for (const piece of wanted) {
        saved[piece.digest] = (await buffer(client.download(piece, { signal }))).toString("base64");
        leftBytes -= piece.size;
      }
    } catch (error) {
      if (codeOf(error) !== "not_found") throw error;
      leaveOut(messageOf(error));
    }
  }
  return Object.keys(saved).length === 0 ? {} : { pieces: saved };
}

/**
 * Selects the services whose files are in the backup. Nothing is uploaded until `store` is called.
 */
export function checkPieces(
  session: Session,
  { pieces = {}, services }: SavedPieces & { readonly services: readonly ServiceSpec[] },
): { readonly services: readonly ServiceSpec[]; store(): Promise<void> } {
  const { whole = [], lacking = [] } = Object.groupBy(services, (spec) =>
    piecesOf(spec).every(({ digest }) => digest in pieces) ? "whole" : "lacking",
  );
  for (const spec of lacking) {
    session.note(
      `warning: ${nameOf(spec)} is not restored because its files are not in the backup. In its project: skein up\n`,
    );
  }
  const store = async () => {
    for (const own of whole.map(piecesOf).filter(({ length }) => length > 0)) {
      const bytesOf = ({ digest }: Piece) => Buffer.from(pieces[digest] ?? "", "base64");
      await upload(
        session,
        own.map((piece) => ({ ...piece, bytes: bytesOf(piece) })),
      );
      await session.client.call("spreadContent", { body: { pieces: own }, signal: session.signal });
    }
  };
  return { services: whole, store };
}

function piecesOf({ template }: ServiceSpec): Piece[] {
  const all = mountsOf(template).flatMap(({ delivery }) => delivery?.pieces ?? []);
  return [...new Map(all.map((piece) => [piece.digest, piece])).values()];
}

function sizeOf(pieces: readonly Piece[]): number {
  return pieces.reduce((sum, { size }) => sum + size, 0);
}

function nameOf({ namespace, name }: ServiceSpec): string {
  return `${namespace}/${name}`;
}
