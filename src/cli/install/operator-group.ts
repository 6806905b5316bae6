// Plans the creation and removal of the Unix group that may use the daemon without sudo.

import type { Settings } from "../../node/settings.ts";
import { CliError } from "../session/cli-error.ts";
import { operatorGroup } from "./paths.ts";
import type { InstallStep } from "./steps.ts";
import { execProgram, succeeds } from "./system.ts";

/** Returns undefined if the group exists: its members were not added to get root access. */
export async function chooseDefaultGroup(): Promise<string | undefined> {
  return (await succeeds("getent", "group", operatorGroup)) ? undefined : operatorGroup;
}

export const groupExistsNote = `This host already has a group ${operatorGroup}, which gets no access. To grant it access: sudo skein install --operator-group skein\n`;

export async function planGroupCreation({
  operatorGroup: name,
}: Settings): Promise<readonly InstallStep[]> {
  if (name === undefined || (await succeeds("getent", "group", name))) return [];
  if (name !== operatorGroup) {
    throw new CliError(
      "usage",
      `--operator-group: this host has no group "${name}". Create it first`,
    );
  }
  const apply = () => execProgram("groupadd", "--system", name);
  return [
    { description: `add the group ${name}`, apply, undo: () => execProgram("groupdel", name) },
  ];
}

/** Removes only the default group, and only if it is no account's primary group. */
export async function planGroupRemoval({
  operatorGroup: name,
}: Pick<Settings, "operatorGroup">): Promise<readonly InstallStep[]> {
  if (name !== operatorGroup) return [];
  const [, , id] = (await execProgram("getent", "group", name).catch(() => "")).split(":");
  const accounts = (await execProgram("getent", "passwd")).split("\n");
  if (id === undefined || accounts.some((line) => line.split(":")[3] === id)) return [];
  return [{ description: `remove the group ${name}`, apply: () => execProgram("groupdel", name) }];
}
