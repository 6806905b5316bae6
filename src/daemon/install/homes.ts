import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Settings } from "../settings.ts";
import type { Step } from "./steps.ts";
import { run, succeeds } from "./system.ts";

/** Compiled code, and notes of where each project was deployed. */
const folders = [".cache/skein", ".local/state/skein"];
const parents = [".cache", ".local/state", ".local"];

/** Removes what the command has left in the homes of those who could use this daemon. */
export async function clearingHomes({
  operator,
  operatorGroup,
}: Settings): Promise<readonly Step[]> {
  const [, , , members = ""] = await entryOf("group", operatorGroup);
  const steps: Step[] = [];
  for (const account of new Set(["root", operator, ...members.split(",")])) {
    const [user, , , , , home] = await entryOf("passwd", account);
    if (!user || !home) continue;
    const found = folders.map((name) => join(home, name)).filter((path) => existsSync(path));
    if (found.length === 0) continue;
    // With the user's own rights: any of it may be a link to what is not theirs.
    const asUser = (...words: readonly string[]) => succeeds("runuser", "-u", user, "--", ...words);
    const take = async () => {
      await asUser("rm", "-rf", ...found);
      await asUser("rmdir", ...parents.map((name) => join(home, name)));
    };
    steps.push({ says: `remove ${found.join(" and ")}`, take });
  }
  return steps;
}

async function entryOf(database: string, name: string | undefined): Promise<readonly string[]> {
  return name ? (await run("getent", database, name).catch(() => "")).split(":") : [];
}
