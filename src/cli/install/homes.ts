import { existsSync } from "node:fs";
import { readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Settings } from "../../node/settings.ts";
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

/** `sudo npx` keeps each package unpacked, ours with its Node, in a folder that npm makes anew at need. */
export async function clearingNpx(): Promise<readonly Step[]> {
  const [, , , , , home] = await entryOf("passwd", "root");
  if (!home) return [];
  const cache = join(home, ".npm/_npx");
  const steps: Step[] = [];
  for (const name of await readdir(cache).catch(() => [])) {
    const path = join(cache, name);
    const wanted = await readFile(join(path, "package.json"), "utf8")
      .then((text) => Object.keys(JSON.parse(text).dependencies).join())
      .catch(() => "");
    // Others may publish a package of that name.
    if (wanted !== "skein" || !existsSync(join(path, "node_modules/skein/deploy/skein.service")))
      continue;
    steps.push({ says: `remove ${path}`, take: () => rm(path, { recursive: true, force: true }) });
  }
  return steps;
}

async function entryOf(database: string, name: string | undefined): Promise<readonly string[]> {
  return name ? (await run("getent", database, name).catch(() => "")).split(":") : [];
}
