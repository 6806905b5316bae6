// Packs the running Skein, with the Node for a host's architecture.

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { pack } from "tar-stream";
import { nodePackage, pinnedNode, readPackageManifest } from "../../features/upgrade/io/package.ts";
import { readTarballFiles } from "../../features/upgrade/io/tarball.ts";
import { runCommand } from "../../lib/io/run-command.ts";
import { locateProgramCopy } from "../install/program-copy.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { createNodeLoader } from "../upgrade/packages.ts";

/** Returns the pinned Node binary: this package's own, one of `nodeFiles`, or the registry's. */
export async function loadNodeBinary(
  session: Session,
  root: string,
  arch: string,
  nodeFiles: readonly string[],
): Promise<Buffer> {
  // The same places as in bin/skein.
  const own = ["node_modules", ".."]
    .map((modules) => join(root, modules, nodePackage(arch), "bin/node"))
    .find((path) => existsSync(path));
  if (own !== undefined) return await readFile(own);
  const spec = `${nodePackage(arch)}@${pinnedNode(readPackageManifest(root), arch)}`;
  const loadNode = await createNodeLoader(session, "Skein", nodeFiles);
  const { bytes } = await loadNode(spec);
  for await (const file of readTarballFiles([bytes])) {
    if (file.path === "bin/node") return await buffer(file.bytes);
  }
  throw new CliError(
    "usage",
    `The tarball of ${spec} has no bin/node. Name a complete one with --node-package.`,
  );
}

/** Returns a gzipped tar archive for each architecture in `nodeBinaries`. */
export async function packProgram(
  { note, environment, signal }: Session,
  root: string,
  nodeBinaries: ReadonlyMap<string, Buffer>,
): Promise<ReadonlyMap<string, Buffer>> {
  const buildScript = join(root, "scripts/build.ts");
  if (nodeBinaries.size > 0 && existsSync(buildScript)) {
    note(`building ${root}\n`);
    await runCommand([process.execPath, buildScript], { env: environment, signal });
  }
  const archives = new Map<string, Buffer>();
  for (const [arch, node] of nodeBinaries) {
    note(`packing Skein for ${arch}\n`);
    const archive = pack();
    for (const name of locateProgramCopy(root).names) {
      const mode = name.startsWith("bin/") ? 0o755 : 0o644;
      archive.entry({ name, mode }, await readFile(join(root, name)));
    }
    archive.entry({ name: `node_modules/${nodePackage(arch)}/bin/node`, mode: 0o755 }, node);
    archive.finalize();
    archives.set(arch, await promisify(gzip)(await buffer(archive), { level: 3 }));
  }
  return archives;
}
