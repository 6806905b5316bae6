// Plans the removal of the CLI's caches from home directories during `skein uninstall`.

import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Settings } from "../../node/settings.ts";
import { type InstallStep, planRemoval } from "./steps.ts";
import { execProgram, succeeds } from "./system.ts";

/** The compile cache and the record of where each project was deployed. */
const folders = [".cache/skein", ".local/state/skein"];
const parents = [".cache", ".local/state", ".local"];

/** Covers root, the operator and the members of the operator group. */
export async function planUserCacheRemoval({
  operator,
  operatorGroup,
}: Settings): Promise<readonly InstallStep[]> {
  const [, , , members = ""] = await getent("group", operatorGroup);
  const steps: InstallStep[] = [];
  for (const account of new Set(["root", operator, ...members.split(",")])) {
    const [user, , , , , home] = await getent("passwd", account);
    if (!user || !home) continue;
    const found = folders.map((name) => join(home, name)).filter((path) => existsSync(path));
    if (found.length === 0) continue;
    // Run as the user: any of these paths may link to files that are not theirs.
    const asUser = (...words: readonly string[]) => succeeds("runuser", "-u", user, "--", ...words);
    const apply = async () => {
      await asUser("rm", "-rf", ...found);
      await asUser("rmdir", ...parents.map((name) => join(home, name)));
    };
    steps.push({ description: `remove ${found.join(" and ")}`, apply });
  }
  return steps;
}

/** Removes the unpacked copies of Skein and its Node from root's npx cache. */
export async function planNpxCacheRemoval(): Promise<readonly InstallStep[]> {
  const [, , , , , home] = await getent("passwd", "root");
  if (!home) return [];
  const cache = join(home, ".npm/_npx");
  const steps: InstallStep[] = [];
  for (const name of await readdir(cache).catch(() => [])) {
    const path = join(cache, name);
    const dependencies = await readFile(join(path, "package.json"), "utf8")
      .then((text) => Object.keys(JSON.parse(text).dependencies).join())
      .catch(() => "");
    // Another package may have the same name.
    if (
      dependencies !== "skein" ||
      !existsSync(join(path, "node_modules/skein/deploy/skein.service"))
    )
      continue;
    steps.push(planRemoval(path));
  }
  return steps;
}

async function getent(database: string, name: string | undefined): Promise<readonly string[]> {
  return name ? (await execProgram("getent", database, name).catch(() => "")).split(":") : [];
}
