// Points a host process at the cluster's resolver, through a private mount namespace.

import { chmod, mkdir, realpath, writeFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { findProgram } from "../../../../lib/io/find-program.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { clientDomainNdots } from "../../discovery-settings.ts";
import { defaultPath, isFolder } from "./process-command.ts";
import { execOnHost } from "./process-exec.ts";
import type { ProcessRecord } from "./process-record.ts";
import { isAlive, readIdentity, readIfPresent } from "./process-supervisor.ts";

type DiscoverySettings = NonNullable<ContainerRequest["discovery"]>;
type Mount = readonly [source: string, target: string];

const nsswitchPath = "/etc/nsswitch.conf";
const nscdFolder = "/var/run/nscd";

/** Usage: `MOUNT SOURCE TARGET … -- COMMAND …` */
const mountScript = `
while [ "$1" != -- ]; do "$0" -n --bind "$1" "$2" || exit 126; shift 2; done
shift; exec "$@"
`;

/**
 * Writes the resolver files into `folder`, and returns the commands that create and enter the mount
 * namespace. A test run verifies that the host allows this. Root needs one per set of mount
 * targets, which `verifiedMounts` records. Other users can lose user namespaces at any time.
 * A test run that `signal` ends shows only that the host is busy, so the namespace is used.
 * @throws with the failing tool's output if it does not.
 */
export async function prepareResolverNamespace(
  discovery: DiscoverySettings,
  folder: string,
  verifiedMounts: Set<string>,
  { signal }: Abortable,
): Promise<ProcessRecord["names"]> {
  const isRoot = process.geteuid?.() === 0;
  const mounts = await writeSettings(discovery, join(folder, "names"));
  const create = [
    findTool("unshare"),
    ...(isRoot ? [] : ["--map-current-user", "--keep-caps"]),
    // Later host mounts propagate in, and nothing propagates out.
    ...["--mount", "--propagation=slave"],
    ...["/bin/sh", "-c", mountScript, findTool("mount"), ...mounts.flat(), "--"],
    ...(isRoot ? [] : [findTool("setpriv"), "--ambient-caps=-all", "--inh-caps=-all"]),
  ];
  const asUser = isRoot ? [] : ["--user", "--preserve-credentials"];
  const enter = [findTool("nsenter"), "--mount", ...asUser];
  const env = findTool("env");
  const targets = mounts.map(([, target]) => target).join(":");
  if (verifiedMounts.has(targets)) return { create, enter, env };
  try {
    const { exitCode, output } = await execOnHost(
      [...create, env, "--chdir=/", env],
      { workingDirectory: folder, environment: {} },
      { signal },
    );
    if (exitCode !== 0) throw new Error(output.trim());
    if (isRoot) verifiedMounts.add(targets);
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return { create, enter, env };
}

/** Wraps `argv` so that it runs in a running container's mount namespace. */
export async function wrapInResolverNamespace(
  { record, folder }: { readonly record: ProcessRecord; readonly folder: string },
  argv: readonly string[],
  workingDirectory = "",
): Promise<readonly string[]> {
  if (record.names === undefined) return argv;
  // The supervisor may have exited, and the program may be inaccessible even to its own user.
  for (const file of ["supervisor", "program"] as const) {
    const member = await readIdentity(folder, file);
    if (member === undefined || !(await isAlive(member))) continue;
    const { enter, env } = record.names;
    const chdir = `--chdir=${resolve(record.workingDirectory, workingDirectory)}`;
    return [...enter, `--target=${member.processId}`, env, chdir, "--", ...argv];
  }
  return argv;
}

async function writeSettings(
  { resolver, clientDomain }: DiscoverySettings,
  folder: string,
): Promise<readonly Mount[]> {
  // World-readable regardless of umask, since a program may switch users.
  await mkdir(folder, { recursive: true });
  await chmod(folder, 0o755);
  const replace = async (target: string, text: string): Promise<Mount> => {
    const source = join(folder, basename(target));
    await writeFile(source, text);
    await chmod(source, 0o644);
    return [source, target];
  };
  const real = await realpath("/etc/resolv.conf");
  const text = `nameserver ${resolver}\nsearch ${clientDomain}\noptions ${clientDomainNdots}\n`;
  const file = await replace(real, text);
  // Network managers replace the file, which would drop a mount on it, so mount the directory.
  const mounts: Mount[] = [dirname(real).startsWith("/run/") ? [folder, dirname(real)] : file];
  // Bypass systemd-resolved, mDNS and nscd, which would answer before the name server.
  const sources = (await readIfPresent(nsswitchPath)) ?? "";
  const direct = sources.replace(/^hosts:.*(resolve|mdns).*$/m, "hosts: files dns myhostname");
  if (direct !== sources) mounts.push(await replace(nsswitchPath, direct));
  if (await isFolder(nscdFolder)) mounts.push([folder, nscdFolder]);
  return mounts;
}

/** Returns an absolute path, because the program's PATH can be anything. */
function findTool(name: string): string {
  const path = findProgram(name, `${process.env["PATH"] ?? ""}:${defaultPath}`);
  if (path === undefined) throw new Error(`The command ${name} is missing: install util-linux.`);
  return path;
}
