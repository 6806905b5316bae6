// Unpacks the packages of a Debian suite into a directory, without installing anything.

import { execFile } from "node:child_process";
import { globSync, mkdirSync, mkdtempDisposableSync, renameSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { engineDirectory, enginePackages, type TestEngine } from "./engines.ts";

const execute = promisify(execFile);

/** Debian 12, 13 and 14. The versions of forky change until it is released. */
type DebianSuite = "bookworm" | "trixie" | "forky";

const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";

export async function unpackEngine(engine: TestEngine): Promise<void> {
  const suite = engine === "podman-old" ? "trixie" : "forky";
  // The host's `getent` and `ldconfig` work only with the host's libc.
  await unpackPackages(suite, [...enginePackages[engine], "libc-bin"], engineDirectory(engine));
}

/** Includes all their dependencies. The directory `target` appears only when it is complete. */
export async function unpackPackages(
  suite: DebianSuite,
  packages: readonly string[],
  target: string,
): Promise<void> {
  mkdirSync(dirname(target), { recursive: true });
  using scratch = mkdtempDisposableSync(`${target}-`);
  const archives = (await download(suite, packages, scratch.path)).values();
  const files = join(scratch.path, "files");
  mkdirSync(files);
  const extract = async () => {
    for (const archive of archives) await execute("dpkg-deb", ["--extract", archive, files]);
  };
  await Promise.all(Array.from({ length: availableParallelism() }, extract));
  renameSync(files, target);
}

/** apt gets an empty state in `directory`, so it downloads every dependency too. */
async function download(
  suite: DebianSuite,
  packages: readonly string[],
  directory: string,
): Promise<string[]> {
  const sources = join(directory, "sources.list");
  writeFileSync(sources, `deb [signed-by=${keyring}] ${await findMirror()} ${suite} main\n`);
  for (const each of ["lists", "archives"])
    mkdirSync(join(directory, each, "partial"), { recursive: true });
  const options = Object.entries({
    "Dir::Etc::SourceList": sources,
    "Dir::Etc::SourceParts": "/dev/null",
    "Dir::State": directory,
    "Dir::State::status": "/dev/null",
    "Dir::Cache": directory,
    "Acquire::Languages": "none",
    "Acquire::Retries": "3",
  }).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
  const apt = (...args: string[]) => execute("apt-get", ["-qq", ...options, ...args]);
  await apt("update", "--error-on=any");
  await apt("install", "--download-only", "--no-install-recommends", ...packages);
  return globSync(join(directory, "archives", "*.deb"));
}

/** Returns the Debian mirror that this host uses. */
export async function findMirror(): Promise<string> {
  const { stdout } = await execute("apt-get", ["update", "--print-uris"]);
  return /^'(\S+\/debian)\/dists\//m.exec(stdout)?.[1] ?? "http://deb.debian.org/debian";
}
