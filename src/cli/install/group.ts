import type { Settings } from "../../node/settings.ts";
import { CliError } from "../session/cli-error.ts";
import { operatorGroup } from "./places.ts";
import type { Step } from "./steps.ts";
import { run, succeeds } from "./system.ts";

/** Undefined where the name is taken: nobody has put that group's members there to make them root. */
export async function defaultGroup(): Promise<string | undefined> {
  return (await succeeds("getent", "group", operatorGroup)) ? undefined : operatorGroup;
}

export const groupTaken = `This machine has a group ${operatorGroup} already, which gets no access. To give it that: sudo skein install --operator-group skein\n`;

export async function addingGroup({ operatorGroup: name }: Settings): Promise<readonly Step[]> {
  if (name === undefined || (await succeeds("getent", "group", name))) return [];
  if (name !== operatorGroup) {
    throw new CliError(
      "usage",
      `--operator-group: this machine has no group "${name}". Make it first`,
    );
  }
  const take = () => run("groupadd", "--system", name);
  return [{ says: `add the group ${name}`, take, undo: () => run("groupdel", name) }];
}

/** One that the daemon does not use is not ours, nor is the own group of an account. */
export async function removingGroup({
  operatorGroup: name,
}: Pick<Settings, "operatorGroup">): Promise<readonly Step[]> {
  if (name !== operatorGroup) return [];
  const [, , id] = (await run("getent", "group", name).catch(() => "")).split(":");
  const accounts = (await run("getent", "passwd")).split("\n");
  if (id === undefined || accounts.some((line) => line.split(":")[3] === id)) return [];
  return [{ says: `remove the group ${name}`, take: () => run("groupdel", name) }];
}
