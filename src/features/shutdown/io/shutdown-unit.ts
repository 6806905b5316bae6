// The systemd unit that holds up a host's shutdown until its node is prepared. It is transient and
// made by the running daemon, so it follows every upgrade and leaves no file behind.

import type { Abortable } from "../../../lib/index.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { dockerSnapUnit } from "../../../lib/io/service-unit.ts";
import { isHostStopping, readProperty } from "../../../lib/io/systemd-state.ts";
import { shutdownLimitMs } from "../sequence.ts";

const unit = "skein-shutdown.service";

/**
 * Units stop in the reverse of their start order, so all these outlast the sequence. So do local
 * mounts, including pools, and the scopes of containers, which have no default dependencies.
 */
const neededUnits = [
  "skein.service",
  "docker.service",
  "docker.socket",
  dockerSnapUnit,
  "containerd.service",
  "podman.service",
  "podman.socket",
  "dbus.service",
  "network.target",
  "network-online.target",
  "nss-lookup.target",
  "remote-fs.target",
  "tailscaled.service",
  "wg-quick.target",
];

type UnitSettings = {
  readonly mainPath: string;
  readonly apiSocket: string;
  readonly poolDirectory: string | undefined;
};

/** Replaces the unit of an earlier daemon if it names another version's program. */
export async function startShutdownUnit(
  { mainPath, apiSocket, poolDirectory }: UnitSettings,
  options: Abortable,
): Promise<void> {
  if (await isHostStopping(options)) return;
  // No shell script: systemd 252 garbles `$` and `;` in a transient unit at the next daemon-reload.
  // After an upgrade, Node is in the data directory, where SELinux does not let systemd execute it.
  // systemd may execute env, which then runs unconfined, as the daemon does.
  const program = ["/usr/bin/env", process.execPath, mainPath];
  const command = [...program, "daemon-shutdown", "--systemd", "--host", apiSocket];
  if ((await readProperty(["LoadState", unit], options)) === "loaded") {
    const isCurrent = (await readProperty(["ExecStop", unit], options)).includes(command.join(" "));
    await runCommand(["systemctl", isCurrent ? "start" : "stop", unit], options);
    if (isCurrent) return;
  }
  const properties = [
    "Type=oneshot",
    "PartOf=skein.service",
    `After=${neededUnits.join(" ")}`,
    ...(poolDirectory ? [`RequiresMountsFor=${JSON.stringify(poolDirectory)}`] : []),
    `ExecStop=-${command.map((word) => JSON.stringify(word)).join(" ")}`,
    `TimeoutStopSec=${shutdownLimitMs}ms`,
  ];
  await runCommand(
    [
      "systemd-run",
      `--unit=${unit}`,
      "--description=Skein, handing over before a shutdown",
      "--remain-after-exit",
      "--collect",
      "--no-block",
      "--quiet",
      ...properties.map((property) => `--property=${property}`),
      "/bin/true",
    ],
    options,
  );
}

export async function isShutdownUnitActive(options: Abortable): Promise<boolean> {
  return (await readProperty(["ActiveState", unit], options)) === "active";
}

/**
 * Whether this process is the daemon of skein.service, and may manage units. Both IDs must match:
 * children inherit the invocation ID, and a PID can recur in another namespace.
 */
export async function isSystemService(options: Abortable): Promise<boolean> {
  const invocation = process.env["INVOCATION_ID"];
  if (!invocation || process.getuid?.() !== 0) return false;
  if ((await readProperty(["InvocationID", "skein.service"], options)) !== invocation) return false;
  return (await readProperty(["MainPID", "skein.service"], options)) === String(process.pid);
}
