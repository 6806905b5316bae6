// The container engines that tests can run on, besides the one installed on this host.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { isInstalled } from "../test-tools.ts";

const podmanPackages = ["podman", "runc", "netavark", "nftables", "catatonit", "docker-cli"];

/** The Debian packages of each engine. `podman-old` is from Debian 13, the others from Debian 14. */
export const enginePackages = {
  "docker-new": ["docker.io", "docker-cli", "docker-buildx"],
  podman: podmanPackages,
  "podman-old": podmanPackages,
} as const;

export type TestEngine = keyof typeof enginePackages;

/** `docker-host` is the `dockerd` that is installed on the host, which is 20.10 on Debian 12. */
const sandboxEngines = ["docker-new", "docker-host", "podman", "podman-old"] as const;
export type SandboxEngine = (typeof sandboxEngines)[number];

export function parseEngine(name: string | undefined): SandboxEngine | undefined {
  const engine = sandboxEngines.find((known) => known === name);
  if (name === undefined || engine !== undefined) return engine;
  throw new Error(`Unknown engine "${name}"; use one of ${sandboxEngines.join(", ")}.`);
}

export function isPodmanEngine(engine: SandboxEngine | undefined): boolean {
  return engine === "podman" || engine === "podman-old";
}

/** Undefined for the engine that is installed on the host. */
export function unpackedEngineOf(engine: SandboxEngine | undefined): TestEngine | undefined {
  return engine === "docker-host" ? undefined : engine;
}

/** The engine in whose sandbox the runner has started this test, if any. */
const sandboxEngine = parseEngine(process.env["SKEIN_TEST_ENGINE"]);

/** The engine that this test runs on. Undefined for the host's own. */
export const selectedEngine = unpackedEngineOf(sandboxEngine);

/** Inside a sandbox, this file leads to the host's network namespace. */
export const hostNetworkFile = "/run/host-network";

/** Outside the checkout, so that all checkouts on a host share the download. */
export function engineDirectory(engine: TestEngine): string {
  return join("/var/cache/skein-test", engine);
}

/** Returns why the engine cannot be used, or undefined if it can. */
export function engineUnavailable(engine: SandboxEngine): string | undefined {
  if (process.getuid?.() !== 0) return `needs root to start the engine ${engine}`;
  const isPresent =
    engine === "docker-host" ? isInstalled("dockerd") : existsSync(engineDirectory(engine));
  if (isPresent) return undefined;
  return `needs the engine ${engine}: npm run setup:test -- --yes`;
}

/** The command that runs an engine with its data in `directory`. It needs a private /run. */
export function engineCommand(engine: TestEngine | undefined, directory: string): string[] {
  // The files of the selected engine are already mounted.
  const files = engine === undefined || engine === selectedEngine ? "" : engineDirectory(engine);
  const program = isPodmanEngine(engine) ? "podman" : "dockerd";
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

/** The command prefix for a download, because a sandbox's network has no uplink. */
export function onHostNetwork(): readonly string[] {
  return sandboxEngine ? ["nsenter", `--net=${hostNetworkFile}`] : [];
}
