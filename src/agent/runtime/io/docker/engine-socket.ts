// Finds the socket of this host's container engine.

import { existsSync } from "node:fs";
import { findProgram } from "../../../../lib/io/find-program.ts";
import { RuntimeError } from "../../errors.ts";

type KnownEngine = { readonly program: string; readonly socketPath: string };

export const dockerSocketPath = "/var/run/docker.sock";
export const podmanSocketPath = "/run/podman/podman.sock";
export const startPodmanHint =
  "Start Podman's API service with `sudo systemctl enable --now podman.socket`.";

/** In order of preference. */
const knownEngines: readonly KnownEngine[] = [
  { program: "dockerd", socketPath: dockerSocketPath },
  { program: "podman", socketPath: podmanSocketPath },
];

/** Returns the local engine's socket path, honouring `DOCKER_HOST`. */
export function engineSocketPath(dockerHost: string | undefined): string {
  if (dockerHost === undefined || dockerHost === "")
    return findInstalledSocket(knownEngines) ?? dockerSocketPath;
  if (dockerHost.startsWith("unix://")) return dockerHost.slice("unix://".length);
  if (dockerHost.startsWith("/")) return dockerHost;
  // Endpoints are addresses on the local bridge, so a remote engine's containers would be
  // unreachable.
  throw new RuntimeError(
    "invalid_request",
    `DOCKER_HOST is ${dockerHost}, but Skein requires a local engine: set it to unix:///path/to/socket.`,
  );
}

/** A stopped engine counts too. Otherwise its node would start all tasks again on the next one. */
export function findInstalledSocket(
  engines: readonly KnownEngine[],
  searchPath?: string,
): string | undefined {
  return engines.find(
    ({ program, socketPath }) => existsSync(socketPath) || isOnPath(program, searchPath),
  )?.socketPath;
}

export function hasEngineProgram(searchPath?: string): boolean {
  return knownEngines.some(({ program }) => isOnPath(program, searchPath));
}

/** By default, searches `PATH` and the standard system directories. */
export function isOnPath(
  program: string,
  searchPath = `${process.env["PATH"] ?? ""}:/usr/bin:/usr/sbin:/usr/local/bin`,
): boolean {
  return findProgram(program, searchPath) !== undefined;
}
