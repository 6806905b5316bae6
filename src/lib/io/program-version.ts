// Asks the outside programs on this host for their versions.

import type { Abortable } from "../async.ts";
import type { OutsideProgram } from "../supported-versions.ts";
import { runCommand } from "./run-command.ts";

/** The engines are left out, because they report their version through their API. */
export type HostProgram = Exclude<OutsideProgram, "docker" | "podman">;

type VersionQuery = {
  readonly command: readonly [program: string, ...args: string[]];
  /** A pattern for what precedes the version at the start of a line. */
  readonly prefix: string;
};

export const versionQueries: Readonly<Record<HostProgram, VersionQuery>> = {
  nftables: { command: ["nft", "--version"], prefix: "nftables" },
  iptables: { command: ["iptables", "--version"], prefix: "iptables" },
  "btrfs-progs": { command: ["btrfs", "--version"], prefix: "btrfs-progs" },
  restic: { command: ["restic", "version"], prefix: "restic" },
  keepalived: { command: ["keepalived", "--version"], prefix: "Keepalived" },
  git: { command: ["git", "--version"], prefix: "git version" },
  bubblewrap: { command: ["bwrap", "--version"], prefix: "bubblewrap" },
  helm: { command: ["helm", "version", "--short"], prefix: "" },
  // Version 4 prints `{Version:kustomize/v4.5.7 …}`, and later ones only the number.
  kustomize: { command: ["kustomize", "version"], prefix: "(?:\\{Version:kustomize/)?" },
  // Without the flag, sops asks GitHub for its latest release.
  sops: { command: ["sops", "--disable-version-check", "--version"], prefix: "sops" },
  cosign: { command: ["cosign", "version"], prefix: "GitVersion:" },
};

export const hostPrograms = Object.keys(versionQueries) as readonly HostProgram[];

/**
 * Returns a version such as `2.3.4`, or undefined if the program is missing, fails or names none.
 * `path` replaces the program on the PATH. Throws only if aborted.
 */
export async function readProgramVersion(
  program: HostProgram,
  { path, signal }: Abortable & { readonly path?: string | undefined },
): Promise<string | undefined> {
  const { command, prefix } = versionQueries[program];
  const [name, ...args] = command;
  // keepalived prints its version to stderr.
  const withStderr = ["/bin/sh", "-c", 'exec "$@" 2>&1', "sh", path ?? name, ...args];
  try {
    const output = await runCommand(withStderr, { signal });
    return new RegExp(`^${prefix}\\s*v?(\\d{1,9}(?:\\.\\d{1,9}){1,2})`, "m").exec(output)?.[1];
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
