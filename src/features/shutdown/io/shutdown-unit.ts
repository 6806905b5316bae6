// The systemd unit that holds up a host's shutdown until its node is prepared. It is transient and
// made by the running daemon, so it follows every upgrade and leaves no file behind.

import type { Abortable } from "../../../lib/index.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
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

/** The unit also stops with skein.service, which must move nothing. */
const stopScript =
  'if systemctl is-system-running | grep -qx stopping; then exec "$NODE" "$MAIN" daemon-shutdown --host "$SOCKET"; fi';

type UnitSettings = {
  readonly mainPath: string;
  readonly apiSocket: string;
  readonly poolDirectory: string | undefined;
};

/** Replaces the unit of an earlier daemon, which may name another version's program. */
export async function startShutdownUnit(
  { mainPath, apiSocket, poolDirectory }: UnitSettings,
  options: Abortable,
): Promise<void> {
  if (await isHostStopping(options)) return;
  if ((await readProperty(["LoadState", unit], options)) === "loaded")
    await runCommand(["systemctl", "stop", unit], options);
  const properties = [
    "Type=oneshot",
    "PartOf=skein.service",
    `After=${neededUnits.join(" ")}`,
    ...(poolDirectory ? [`RequiresMountsFor=${JSON.stringify(poolDirectory)}`] : []),
    `ExecStop=-/bin/sh -c '${stopScript}'`,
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
      `--setenv=NODE=${process.execPath}`,
      `--setenv=MAIN=${mainPath}`,
      `--setenv=SOCKET=${apiSocket}`,
      ...properties.map((property) => `--property=${property}`),
      "/bin/true",
    ],
    options,
  );
}

/** Whether this process is the daemon of skein.service, and may manage units. */
export async function isSystemService(options: Abortable): Promise<boolean> {
  if (process.env["INVOCATION_ID"] === undefined || process.getuid?.() !== 0) return false;
  return (await readProperty(["MainPID", "skein.service"], options)) === String(process.pid);
}

export async function isHostStopping(options: Abortable): Promise<boolean> {
  return (await readProperty(["SystemState"], options)) === "stopping";
}

async function readProperty(
  query: readonly [name: string] | readonly [name: string, unit: string],
  options: Abortable,
): Promise<string> {
  const output = await runCommand(
    ["systemctl", "show", "--value", "--property", ...query],
    options,
  );
  return output.trim();
}
