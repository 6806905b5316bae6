// Generates the outline of a release's schemas, from its sources in the Git history.
// See docs/contributing/releasing.md#freeze-a-release.

import { symlinkSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { root } from "../run.ts";
import { extractRelease } from "./extract-release.ts";
import { ShapeTable } from "./shape-table.ts";

export const outlinePath = join(root, "src/model/state/fsm/previous-outline.json");

/** Returns the file's text, with one shape on each line. */
export async function generateOutline(commit: string): Promise<string> {
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-outline-"));
  extractRelease(commit, directory.path);
  symlinkSync(join(root, "node_modules"), join(directory.path, "node_modules"));
  const load = (file: string) => import(join(directory.path, "src", file));
  const { maxClusterVersion } = await load("model/state/fsm/cluster-version.ts");
  const { commandSchema } = await load("model/state/fsm/command-codec.ts");
  const { serviceSpecSchema } = await load("model/spec/service-spec.ts");
  const backup = await load("client/backup/backup-format.ts");

  const table = new ShapeTable();
  const release = {
    clusterVersion: maxClusterVersion,
    backupFormat: backup.newestFormat,
    command: table.add(commandSchema),
    // The reader of a backup parses its services in a second step.
    backup: table.add(backup.contentSchema.extend({ services: z.array(serviceSpecSchema) })),
  };
  const shapes = table.shapes.map((shape) => JSON.stringify(shape)).join(",\n");
  return `${JSON.stringify(release).slice(0, -1)},"shapes":[\n${shapes}\n]}\n`;
}
