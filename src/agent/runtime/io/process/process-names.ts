import { chmod, mkdir, realpath, writeFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { askerDots } from "../../name-settings.ts";
import { defaultPath, findOnPath, isFolder } from "./process-command.ts";
import { execBeside } from "./process-exec.ts";
import type { ProcessRecord } from "./process-record.ts";
import { isAlive, readIdentity, readIfPresent } from "./process-supervisor.ts";

type Names = NonNullable<ContainerRequest["names"]>;
type Mount = readonly [source: string, target: string];

const trialMs = 5_000;
const nsswitchPath = "/etc/nsswitch.conf";
const nscdFolder = "/var/run/nscd";

/** `MOUNT SOURCE TARGET … -- COMMAND …` */
const mountScript = `
while [ "$1" != -- ]; do "$0" -n --bind "$1" "$2" || exit 126; shift 2; done
shift; exec "$@"
`;

/**
 * How a program gets a mount namespace in which the cluster's resolver is the only one; the files
 * for it go into `folder`. Only a trial tells whether this machine allows that.
 * @throws where it does not, with the words of the tool that refused.
 */
export async function prepareNames(names: Names, folder: string): Promise<ProcessRecord["names"]> {
  const isRoot = process.geteuid?.() === 0;
  const mounts = await writeSettings(names, join(folder, "names"));
  const create = [
    await tool("unshare"),
    ...(isRoot ? [] : ["--map-current-user", "--keep-caps"]),
    // What the machine mounts later is seen, and nothing from here gets out.
    ...["--mount", "--propagation=slave"],
    ...["/bin/sh", "-c", mountScript, await tool("mount"), ...mounts.flat(), "--"],
    ...(isRoot ? [] : [await tool("setpriv"), "--ambient-caps=-all", "--inh-caps=-all"]),
  ];
  const asUser = isRoot ? [] : ["--user", "--preserve-credentials"];
  const enter = [await tool("nsenter"), "--mount", ...asUser];
  const env = await tool("env");
  const { exitCode, output } = await execBeside(
    [...create, env, "--chdir=/", env],
    { workingDirectory: folder, environment: {} },
    { signal: timeoutSignal(trialMs) },
  );
  if (exitCode !== 0) throw new Error(output.trim());
  return { create, enter, env };
}

/** The command line by which `argv` has the names that a running container's program has. */
export async function withNamesOf(
  { record, folder }: { readonly record: ProcessRecord; readonly folder: string },
  argv: readonly string[],
  workingDirectory = "",
): Promise<readonly string[]> {
  if (record.names === undefined) return argv;
  // The program may have outlived its supervisor, or hide from its own user.
  for (const file of ["supervisor", "program"] as const) {
    const member = await readIdentity(folder, file);
    if (member === undefined || !(await isAlive(member))) continue;
    const { enter, env } = record.names;
    const where = `--chdir=${resolve(record.workingDirectory, workingDirectory)}`;
    return [...enter, `--target=${member.processId}`, env, where, "--", ...argv];
  }
  return argv;
}

async function writeSettings(
  { resolver, askerDomain }: Names,
  folder: string,
): Promise<readonly Mount[]> {
  // For everybody, whatever the daemon's umask: a program may become another user.
  await mkdir(folder, { recursive: true });
  await chmod(folder, 0o755);
  const replace = async (target: string, text: string): Promise<Mount> => {
    const source = join(folder, basename(target));
    await writeFile(source, text);
    await chmod(source, 0o644);
    return [source, target];
  };
  const real = await realpath("/etc/resolv.conf");
  const text = `nameserver ${resolver}\nsearch ${askerDomain}\noptions ${askerDots}\n`;
  const file = await replace(real, text);
  // Network managers put a new file in the place of theirs, which ends a mount on it.
  const mounts: Mount[] = [dirname(real).startsWith("/run/") ? [folder, dirname(real)] : file];
  // systemd-resolved and mDNS would answer before the name server is asked, and so would nscd.
  const sources = (await readIfPresent(nsswitchPath)) ?? "";
  const direct = sources.replace(/^hosts:.*(resolve|mdns).*$/m, "hosts: files dns myhostname");
  if (direct !== sources) mounts.push(await replace(nsswitchPath, direct));
  if (await isFolder(nscdFolder)) mounts.push([folder, nscdFolder]);
  return mounts;
}

/** By its whole path: a program's own PATH may be any. */
async function tool(name: string): Promise<string> {
  const path = await findOnPath(name, `${process.env["PATH"] ?? ""}:${defaultPath}`);
  if (path === undefined) throw new Error(`The command ${name} is missing: install util-linux.`);
  return path;
}
