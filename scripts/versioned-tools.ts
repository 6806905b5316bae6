// Installs the oldest and the newest supported version of each outside program, for the tests.

import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { type HostProgram, hostPrograms, versionQueries } from "../src/lib/io/program-version.ts";
import { supportedVersions } from "../src/lib/supported-versions.ts";
import { unpackPackages } from "./engines/unpack.ts";
import { installCondaPackages } from "./kubernetes/tools.ts";

export const versionEnds = ["oldest", "newest"] as const;
export type VersionEnd = (typeof versionEnds)[number];

const debianSuites = { oldest: "bookworm", newest: "forky" } as const;

/** The conda-forge packages, for the versions that Debian lacks. The rest comes from Debian. */
const condaPackages: Readonly<Record<VersionEnd, Partial<Record<HostProgram, string>>>> = {
  oldest: {
    git: "git",
    helm: "kubernetes-helm",
    kustomize: "kustomize",
    sops: "go-sops",
    cosign: "cosign",
  },
  newest: { git: "git", helm: "kubernetes-helm", kustomize: "kustomize", sops: "go-sops" },
};

/** What Skein runs of a package, besides the command that prints its version. */
const otherCommands: Partial<Record<HostProgram, readonly string[]>> = {
  "btrfs-progs": ["mkfs.btrfs"],
  iptables: ["iptables-save", "iptables-restore"],
};

function rootOf(end: VersionEnd): string {
  return `/var/cache/skein-test/${end}-programs`;
}

/** The path of a command, such as `nft`, in its oldest or newest version. */
export function versionedToolPath(end: VersionEnd, command: string): string {
  return join(rootOf(end), "bin", command);
}

/** A PATH on which all outside programs but the engine have their oldest or newest version. */
export function versionedToolsPath(end: VersionEnd): string {
  return `${rootOf(end)}/bin:${process.env["PATH"]}`;
}

/** Whether the version comes from Debian 14, whose versions change until it is released. */
export function isMovingVersion(end: VersionEnd, program: HostProgram): boolean {
  return end === "newest" && condaPackages[end][program] === undefined;
}

/** For a program whose build does not print its version, as with some builds of cosign. */
export function readPackageVersion(end: VersionEnd, program: HostProgram): string | undefined {
  const condaPackage = condaPackages[end][program];
  if (condaPackage !== undefined) {
    const [record] = globSync(join(rootOf(end), "conda/conda-meta", `${condaPackage}-[0-9]*.json`));
    return record && JSON.parse(readFileSync(record, "utf8")).version;
  }
  const changelog = join(rootOf(end), "debian/usr/share/doc", program, "changelog.Debian.gz");
  return /^\S+ \((?:\d+:)?([\d.]+)/.exec(gunzipSync(readFileSync(changelog)).toString())?.[1];
}

/** Written last. It names the versions, so that a change of the table causes a new installation. */
function stampOf(end: VersionEnd) {
  const lines = hostPrograms.map((program) => `${program} ${supportedVersions[program][end]}\n`);
  return { path: join(rootOf(end), "versions"), text: lines.join("") };
}

export function hasVersionedTools(end: VersionEnd): boolean {
  const { path, text } = stampOf(end);
  return existsSync(path) && readFileSync(path, "utf8") === text;
}

/** Why a test cannot use these versions; undefined when it can. */
export function versionedToolsMissing(end: VersionEnd): string | undefined {
  if (process.getuid?.() !== 0) return "needs root";
  if (hasVersionedTools(end)) return undefined;
  return `needs the ${end} supported programs: npm run setup:test -- --yes`;
}

export async function installVersionedTools(end: VersionEnd): Promise<void> {
  const root = rootOf(end);
  rmSync(root, { recursive: true, force: true });
  mkdirSync(join(root, "bin"), { recursive: true });
  const debianPackages: string[] = [];
  const condaSpecs: string[] = [];
  for (const program of hostPrograms) {
    const condaPackage = condaPackages[end][program];
    if (condaPackage === undefined) debianPackages.push(program);
    else condaSpecs.push(`${condaPackage}=${supportedVersions[program][end]}`);
    const [mainCommand] = versionQueries[program].command;
    for (const command of [mainCommand, ...(otherCommands[program] ?? [])]) {
      const path = versionedToolPath(end, command);
      if (condaPackage !== undefined) symlinkSync(join(root, "conda/bin", command), path);
      else writeFileSync(path, renderLauncher(join(root, "debian"), command), { mode: 0o755 });
    }
  }
  await unpackPackages(debianSuites[end], debianPackages, join(root, "debian"));
  await installCondaPackages(condaSpecs, join(root, "conda"));
  const stamp = stampOf(end);
  writeFileSync(stamp.path, stamp.text);
}

/** A script that runs an unpacked command with its own libraries, down to libc. */
function renderLauncher(files: string, command: string): string {
  // Debian's alternatives, which choose this variant of iptables, are not set up by unpacking.
  const file = command.replace(/^iptables/, "iptables-nft");
  // keepalived 2.3 does not start without a file that its package installs in /etc.
  const bindSettings = `mount --bind ${files}/etc/keepalived /etc/keepalived && exec "$@"`;
  const wrapper = command === "keepalived" ? `unshare --mount sh -c '${bindSettings}' sh` : "";
  return `#!/bin/sh
libraries=$(echo ${files}/usr/lib/*-linux-gnu)
older_libraries=${files}/lib/\${libraries##*/}
for loader in "$libraries"/ld-linux* "$older_libraries"/ld-linux*; do [ -e "$loader" ] && break; done
for program in ${files}/usr/sbin ${files}/usr/bin ${files}/sbin ${files}/bin; do
  [ -e "$program/${file}" ] && break
done
export XTABLES_LIBDIR="$libraries/xtables"
exec ${wrapper} "$loader" --library-path "$libraries:$older_libraries" "$program/${file}" "$@"
`;
}
