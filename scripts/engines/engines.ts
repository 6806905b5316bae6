// The container engines that tests can run on, besides the one installed on this host.

import { existsSync } from "node:fs";
import { join } from "node:path";

/** The Debian packages of each engine. */
export const enginePackages = {
  "docker-new": ["docker.io", "docker-cli", "docker-buildx"],
  podman: ["podman", "runc", "netavark", "nftables", "catatonit", "docker-cli"],
} as const;

export type TestEngine = keyof typeof enginePackages;

export function parseEngine(name: string | undefined): TestEngine | undefined {
  if (name === undefined || name === "docker-new" || name === "podman") return name;
  throw new Error(`Unknown engine "${name}"; use ${Object.keys(enginePackages).join(" or ")}.`);
}

/** The engine on which the runner has started this test. Undefined for the host's own. */
export const selectedEngine = parseEngine(process.env["SKEIN_TEST_ENGINE"]);

/** Outside the checkout, so that all checkouts on a host share the download. */
export function engineDirectory(engine: TestEngine): string {
  return join("/var/cache/skein-test", engine);
}

/** Returns why the engine cannot be used, or undefined if it can. */
export function engineUnavailable(engine: TestEngine): string | undefined {
  if (process.getuid?.() !== 0) return `needs root to start the engine ${engine}`;
  if (existsSync(engineDirectory(engine))) return undefined;
  return `needs the engine ${engine}: npm run setup:test -- --yes`;
}

/** The command that runs an engine with its data in `directory`. It needs a private /run. */
export function engineCommand(engine: TestEngine | undefined, directory: string): string[] {
  // The files of the selected engine are already mounted.
  const files = engine === undefined || engine === selectedEngine ? "" : engineDirectory(engine);
  const program = engine === "podman" ? "podman" : "dockerd";
  return [join(import.meta.dirname, "run-engine.sh"), program, directory, files];
}

/** The contents of `daemon.json` for {@link engineCommand}. */
export function dockerSettings(engine: TestEngine | undefined, directory: string) {
  return {
    "data-root": join(directory, "docker"),
    "exec-root": "/run/docker",
    pidfile: "/run/docker.pid",
    hosts: ["unix:///run/docker.sock"],
    "log-level": "warn",
    ...(engine === "docker-new" && { features: { "containerd-snapshotter": true } }),
  };
}

/** The command prefix for a download, because the selected engine's network has no uplink. */
export function onHostNetwork(): readonly string[] {
  return selectedEngine ? ["nsenter", `--net=/proc/${process.ppid}/ns/net`] : [];
}
