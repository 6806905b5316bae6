// Writes the outlines of the frozen releases' schemas, from their sources in the Git history.
// See docs/contributing/releasing.md#freeze-a-release.

import { execFileSync } from "node:child_process";
import { appendFileSync, symlinkSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { root } from "../run.ts";
import { type Definition, type ReleaseSources, releaseSources } from "./releases.ts";
import { ShapeTable } from "./shape-table.ts";

export const outlinesPath = join(root, "src/model/spec/releases/outlines.json");

/** Returns the file's text. It has one shape on each line, so a new release only adds lines. */
export async function generateOutlines(): Promise<string> {
  const table = new ShapeTable();
  const releases = [];
  for (const sources of releaseSources) releases.push(await outlineRelease(sources, table));
  const toLines = (rows: readonly object[]) => rows.map((row) => JSON.stringify(row)).join(",\n");
  return `{"releases":[\n${toLines(releases)}\n],"shapes":[\n${toLines(table.shapes)}\n]}\n`;
}

async function outlineRelease(sources: ReleaseSources, table: ShapeTable) {
  const { name, commit, ...definitions } = sources;
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-outline-"));
  extractSources(commit, directory.path);
  const pathOf = (file: string) => join(directory.path, "src", file);
  // A module is loaded only once, so all exports are added before the first import.
  for (const [file, constant] of Object.values(definitions))
    appendFileSync(pathOf(file), `\nexport { ${constant} as outlined_${constant} };\n`);
  const load = async <Value>([file, constant]: Definition): Promise<Value> =>
    (await import(pathOf(file)))[`outlined_${constant}`];

  const spec = await load<z.ZodType>(sources.spec);
  // The reader of a backup parses its services in a second step.
  const backup = (await load<z.ZodObject>(sources.backup)).extend({ services: z.array(spec) });
  return {
    name,
    clusterVersion: sources.clusterVersion ? await load<number>(sources.clusterVersion) : 1,
    backupFormat: await load<number>(sources.backupFormat),
    spec: table.add(spec),
    command: table.add(await load(sources.command)),
    backup: table.add(backup),
  };
}

function extractSources(commit: string, directory: string): void {
  const archive = execFileSync("git", ["archive", commit, "src", "package.json"], {
    cwd: root,
    maxBuffer: 256 << 20,
  });
  execFileSync("tar", ["-x", "-C", directory], { input: archive });
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
}

if (import.meta.main) writeFileSync(outlinesPath, await generateOutlines());
