import type { NodeId } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import { DeliveryError, isInnerPath } from "../index.ts";
import { digestOf } from "./digest.ts";

/** Where the files of a mount lie on a node. */
export type Destination = {
  readonly volume: string;
  readonly within: string;
  readonly pieces: readonly Piece[];
  readonly isFile: boolean;
};

/**
 * What nobody writes to lies in a volume too, one for each listing: the engine can mount that
 * wherever the daemon runs, and as whomever.
 */
export function destinationOf(
  { kind, source = "", delivery }: MountSpec,
  self: NodeId,
): Destination | undefined {
  if (delivery === undefined) return undefined;
  const { pieces, within = "", isFile = false } = delivery;
  if (kind === "volume") return { volume: source, within, pieces, isFile };
  // Daemons that share an engine must not remove each other's.
  const volume = `skein-files-${digestOf(`${self} ${pieces[0]?.digest}`).slice(-24)}`;
  return { volume, within: isFile ? "file" : "", pieces, isFile };
}

/** Whether a volume holds nothing that its pieces do not. Every other name has a `_`. */
export function isReadOnlyCopy(volume: string): boolean {
  return /^skein-files-[0-9a-f]{24}$/.test(volume);
}

export function requireInside(volume: string, within: string): void {
  if (isInnerPath(within)) return;
  throw new DeliveryError("failed", `"${within}" is no path inside the volume ${volume}.`);
}
