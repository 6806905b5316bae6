// Sets up the network namespace and the hosts file of a running sandbox.

import { constants } from "node:fs";
import { CodedError } from "../../../../../lib/index.ts";
import { openFile } from "../../../../../lib/io/open-file.ts";
import type { Container, SandboxOptions } from "../../../container-runtime.ts";
import { assignAddress } from "../address/assign-address.ts";
import type { DockerEngine } from "../docker-engine.ts";

/** The hosts file is written last, so this line shows that the setup is complete. */
const marker = "# Written by Skein.\n";
/** Programs detect a pod by the first line. Release 0.3 wrote only the marker. */
const header = `# Kubernetes-managed hosts file.\n${marker}`;

export async function configureSandbox(
  engine: DockerEngine,
  { id, pid, network }: Container,
  { address, hosts, signal }: SandboxOptions,
): Promise<void> {
  // The engine mounts this file in all containers that share the sandbox's network.
  const { HostsPath } = await engine.inspectContainer(id, { signal });
  await using file = await openFile(HostsPath, constants.O_RDWR | constants.O_NOFOLLOW);
  const { buffer } = await file.read(Buffer.alloc(header.length), { position: 0 });
  if (buffer.includes(marker)) return;
  if (network?.address !== undefined && network.address !== address) {
    if (pid === undefined) throw new CodedError("ENOENT", "the daemon cannot see its processes");
    await assignAddress(pid, { task: address, bridge: network.address });
  }
  await file.truncate();
  await file.write(header + hosts, 0);
}
