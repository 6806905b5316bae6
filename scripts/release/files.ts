import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildAllPackages } from "../debian-package.ts";
import { sbomName } from "./sbom.ts";

/** Builds the packages, a copy of each one's SBOM, and the checksums. Returns their paths. */
export function buildReleaseFiles(directory: string): readonly string[] {
  if (existsSync(directory) && readdirSync(directory).length > 0)
    throw new Error(`${directory} is not empty. Remove it, or name another directory with --out.`);
  const { tarball, debs } = buildAllPackages(directory);
  const tarballSbom = execFileSync("tar", ["-xzOf", tarball, `package/dist/${sbomName}`]);
  writeFileSync(`${tarball}.cdx.json`, tarballSbom);
  for (const deb of debs)
    writeFileSync(`${deb}.cdx.json`, readFromDeb(deb, `./usr/share/doc/skein/${sbomName}`));

  const names = readdirSync(directory).sort();
  const lines = names.map(
    (name) => `${hash("sha256", readFileSync(join(directory, name)))}  ${name}\n`,
  );
  writeFileSync(join(directory, "SHA256SUMS"), lines.join(""));
  return [...names, "SHA256SUMS"].map((name) => join(directory, name));
}

function readFromDeb(deb: string, member: string): Buffer {
  const script = 'dpkg-deb --fsys-tarfile "$1" | tar -xOf - "$2"';
  return execFileSync("sh", ["-c", script, "sh", deb, member]);
}
