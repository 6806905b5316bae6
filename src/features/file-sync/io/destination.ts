import type { NodeId } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import { DeliveryError, isInnerPath } from "../index.ts";
import { digestOf } from "./digest.ts";

/** The volume and subpath where a node stores the files of a synced mount. */
export type Destination = {
  readonly volume: string;
  readonly within: string;
  readonly pieces: readonly Piece[];
  readonly isFile: boolean;
};

/**
 * Returns where a mount is synced to. Read-only files get a volume too, one per listing, because
 * the engine can mount that wherever and as whichever user the daemon runs.
 */
export function destinationOf(
  { kind, source = "", delivery }: MountSpec,
  self: NodeId,
): Destination | undefined {
  if (delivery === undefined) return undefined;
  const { pieces, within = "", isFile = false } = delivery;
  if (kind === "volume") return { volume: source, within, pieces, isFile };
  // The name includes the node, so daemons that share an engine do not remove each other's volumes.
  const volume = `skein-files-${digestOf(`${self} ${pieces[0]?.digest}`).slice(-24)}`;
  return { volume, within: isFile ? "file" : "", pieces, isFile };
}

/** Whether a volume can be rebuilt from its blobs. All other volume names contain `_`. */
export function isReadOnlyCopy(volume: string): boolean {
  return /^skein-files-[0-9a-f]{24}$/.test(volume);
}

export function requireInside(volume: string, within: string): void {
  if (isInnerPath(within)) return;
  throw new DeliveryError("failed", `Path "${within}" is outside volume ${volume}.`);
}
