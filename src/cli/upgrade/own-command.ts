import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { manifestIn, pinnedNode } from "../../features/upgrade/io/package.ts";
import { stage, versionOf } from "../../features/upgrade/io/stage.ts";
import { leadCommand } from "../../features/upgrade/io/versions.ts";
import type { Session } from "../session/session.ts";
import type { Package } from "./packages.ts";

/**
 * Has this user's `skein` be of the package; without one, the installed one again. Where the daemon
 * is somebody else's its files are not to be run, so the user gets a copy from the package itself.
 */
export async function followWithCommand(
  { environment }: Session,
  given: Package | undefined,
): Promise<void> {
  const root = dirname(import.meta.dirname);
  const { HOME: home, SKEIN_INSTALLED: installed = root } = environment;
  // Sources are run to see what they do.
  if (home === undefined || !existsSync(join(root, "dist"))) return;
  const directory = join(home, ".cache", "skein", "versions");
  leadCommand(directory, undefined);
  if (given === undefined || (await versionOf(installed)) === given.version.name) return;
  const { arch } = process;
  const { parcel, pieces } = await given.shipmentFor({
    arch,
    node: pinnedNode(manifestIn(root), arch),
  });
  await stage(parcel, {
    directory,
    kept: [basename(root)],
    read: (wanted) =>
      pieces.filter(({ digest }) => digest === wanted.digest).map(({ bytes }) => bytes),
  });
  leadCommand(directory, { from: installed, to: parcel.name });
}
