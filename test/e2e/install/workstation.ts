// A Debian host with Skein's CLI, from which the user ann reaches servers over SSH.

import { basename } from "node:path";
import { buildDebianPackage, npmPack } from "../../../scripts/debian-package.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import type { TypeLine } from "../../printed/transcripts/shell-session.ts";
import type { DebianHost, DebianHosts } from "../debian-host.ts";

export const notAmd64 = process.arch !== "x64" && "the test installs the amd64 package";

/** The Debian package of this checkout. `SKEIN_DEB` names one that is already built. */
export function findOrBuildPackage(scratch: string): string {
  const architecture = process.arch === "arm64" ? "arm64" : "amd64";
  return (
    process.env["SKEIN_DEB"] ?? buildDebianPackage(npmPack(".", scratch), architecture, scratch)
  );
}

/** The package is in ann's home, and not installed. */
export async function addWorkstation(pool: DebianHosts, scratch: string): Promise<DebianHost> {
  const file = findOrBuildPackage(scratch);
  const workstation = await pool.add("workstation");
  await workstation.copy(file, `/home/ann/${basename(file)}`);
  await workstation.must("systemctl stop docker.socket docker containerd");
  await workstation.must("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519", "ann");
  return workstation;
}

/** Lets ann log in as any user of the server, which her SSH configuration calls `alias`. */
export async function grantLogin(
  workstation: DebianHost,
  server: DebianHost,
  alias: string,
  address = server.address,
): Promise<void> {
  const key = await workstation.must("cat .ssh/id_ed25519.pub", "ann");
  for (const user of ["root", "ann", "bob"])
    await server.must(`mkdir -p .ssh; echo ${shellQuote(key)} >.ssh/authorized_keys`, user);
  const hostKey = await server.must("cat /etc/ssh/ssh_host_ed25519_key.pub");
  await workstation.must(
    `echo ${address} ${shellQuote(hostKey)} >>.ssh/known_hosts
    printf 'Host ${alias}\\n  HostName ${address}\\n' >>.ssh/config`,
    "ann",
  );
}

/** Types a guide's commands as ann: on the server that the prompt names, or on the workstation. */
export function typeOn(workstation: DebianHost, servers: readonly DebianHost[] = []): TypeLine {
  return async (line, { on }) => {
    const host = on === undefined ? workstation : servers.find(({ name }) => name === on);
    if (host === undefined) throw new Error(`the test has no server ${on}`);
    const { status, stdout } = await host.shell(`exec 2>&1; ${line}`, "ann");
    return { status, output: stdout };
  };
}
