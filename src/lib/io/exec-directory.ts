// Directories whose files can be executed, even on a file system that is mounted with `noexec`.

import { access, constants, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runTool } from "./run-tool.ts";

/** If needed, binds the directory onto itself without that option. That takes root. */
export async function allowExecution(directory: string): Promise<void> {
  const probe = join(directory, "probe");
  await writeFile(probe, "", { mode: 0o700 });
  const isAllowed = await access(probe, constants.X_OK).then(
    () => true,
    () => false,
  );
  await rm(probe);
  if (isAllowed) return;
  await runTool("mount", ["--bind", directory, directory]);
  await runTool("mount", ["-o", "remount,bind,exec,nosuid,nodev", directory]);
}

export async function removeExecDirectory(directory: string): Promise<void> {
  const remove = () => rm(directory, { recursive: true, force: true });
  await remove().catch(() => runTool("umount", ["--lazy", directory]).then(remove));
}
