// Makes `sudo skein` work where sudo does not search /usr/local/bin, as on RHEL and its relatives.

import { lstatSync } from "node:fs";
import { readlink, rm, symlink } from "node:fs/promises";
import { dirname } from "node:path";
import { syncDirectory } from "../../lib/io/atomic-file.ts";
import { isWritable } from "../session/connection.ts";
import type { Session } from "../session/session.ts";
import { installPaths } from "./paths.ts";
import type { InstallStep } from "./steps.ts";
import { execProgram } from "./system.ts";

type LinkPaths = Readonly<Record<"command" | "sudoCommand", string>>;

/** Plans a second link to the command if sudo needs one. Where none can be made, says what to type. */
export async function planSudoLink(
  { note }: Pick<Session, "note">,
  { command, sudoCommand }: LinkPaths = installPaths,
): Promise<readonly InstallStep[]> {
  const searched = await readSecurePath();
  if (searched === undefined || searched.includes(dirname(command))) return [];
  // An earlier installation's link, or the Debian package's.
  if (lstatSync(sudoCommand, { throwIfNoEntry: false }) !== undefined) return [];
  // /usr may be read-only, as on Fedora CoreOS.
  if (!searched.includes(dirname(sudoCommand)) || !isWritable(dirname(sudoCommand))) {
    note(
      `warning: ${dirname(command)} is not on sudo's path. With sudo, type ${command} in full.\n`,
    );
    return [];
  }
  return [
    {
      description: `link ${sudoCommand} to ${command}, which is not on sudo's path`,
      apply: async () => {
        await symlink(command, sudoCommand);
        await syncDirectory(dirname(sudoCommand));
      },
      undo: () => rm(sudoCommand, { force: true }),
    },
  ];
}

export async function planSudoLinkRemoval({
  command,
  sudoCommand,
}: LinkPaths = installPaths): Promise<readonly InstallStep[]> {
  const target = await readlink(sudoCommand).catch(() => undefined);
  if (target !== command) return [];
  return [{ description: `remove ${sudoCommand}`, apply: () => rm(sudoCommand, { force: true }) }];
}

/** Returns sudo's `secure_path`, which it shows only to root. Undefined without sudo or the setting. */
async function readSecurePath(): Promise<readonly string[] | undefined> {
  const settings = await execProgram("sudo", "-V").catch(() => "");
  return /^Value to override user's \$PATH with: (.*)$/m.exec(settings)?.[1]?.split(":");
}
