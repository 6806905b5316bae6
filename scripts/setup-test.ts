import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../src/lib/index.ts";
import { authenticatorPrefix, findMissingAuthenticatorPackages } from "./authenticator.ts";
import { backupToolsPrefix, findMissingBackupPackages } from "./backup-tools.ts";
import { composePrefix, findMissingComposePackages } from "./compose-tool.ts";
import { databasePrefix, findMissingDatabasePackages } from "./databases.ts";
import { deliveryToolsPrefix, findMissingDeliveryPackages } from "./delivery-tools.ts";
import { engineDirectory } from "./engines/engines.ts";
import { unpackEngine } from "./engines/unpack.ts";
import { findMissingKubePackages, installCondaPackages } from "./kubernetes/tools.ts";
import { findMissingReleasePackages, releaseToolsPrefix } from "./release/tools.ts";
import { run } from "./run.ts";
import { chooseTier, tierEngines } from "./test-plan.ts";
import { findMissingPackages, isInstalled } from "./test-tools.ts";
import { hasVersionedTools, installVersionedTools, versionEnds } from "./versioned-tools.ts";
import { buildVmImage, canBuildVmImage, vmImageDirectory } from "./vm/image.ts";

/**
 * `npm run setup:test`: lists the Debian packages, engines and Kubernetes programs that a tier
 * lacks. `--yes` installs them.
 */

/** Debian starts and enables the services of a new package, unless these files forbid it. */
const servicePolicy = [
  { path: "/usr/sbin/policy-rc.d", text: "#!/bin/sh\nexit 101\n", mode: 0o755 },
  { path: "/run/systemd/system-preset/00-skein-test.preset", text: "disable *\n", mode: 0o644 },
];

async function apt(...args: readonly string[]): Promise<void> {
  const options = ["-qq", "-o", "Acquire::Retries=3", "-o", "DPkg::Lock::Timeout=120"];
  const status = await run("apt-get", [...options, ...args], {
    env: { DEBIAN_FRONTEND: "noninteractive" },
  });
  if (status !== 0) throw new Error(`apt-get ${args[0]} failed with status ${status}.`);
}

async function install(packages: readonly string[]): Promise<void> {
  if (!isInstalled("apt-get"))
    throw new Error("apt-get was not found. Install the packages manually.");
  await apt("update");
  // Outlive apt, so that the policy files are removed after a Ctrl-C too.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);
  using cleanup = new DisposableStack();
  for (const { path, text, mode } of servicePolicy) {
    // The administrator's own policy stays in force.
    if (existsSync(path)) continue;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode, flag: "wx" });
    cleanup.defer(() => rmSync(path));
  }
  await apt("install", "--yes", "--no-install-recommends", "--no-remove", ...packages);
}

try {
  const { values } = parseArgs({
    options: {
      tier: { type: "string", default: "full" },
      long: { type: "boolean", default: false },
      yes: { type: "boolean", default: false },
    },
  });
  const tier = chooseTier(values);
  const missing = findMissingPackages(tier);
  console.log(`Debian packages missing for the ${tier} tier: ${missing.join(" ") || "none"}`);
  const engines = tierEngines[tier].filter((engine) => !existsSync(engineDirectory(engine)));
  if (engines.length > 0) console.log(`Engines to unpack: ${engines.join(" ")}`);
  const isFull = tier === "full" || tier === "long";
  const kubernetes = isFull ? findMissingKubePackages() : [];
  const backups = isFull ? findMissingBackupPackages() : [];
  const compose = isFull ? findMissingComposePackages() : [];
  const delivery = isFull ? findMissingDeliveryPackages() : [];
  const authenticator = isFull ? findMissingAuthenticatorPackages() : [];
  const release = isFull ? findMissingReleasePackages() : [];
  const databases = tier === "long" ? findMissingDatabasePackages() : [];
  const conda = [kubernetes, backups, compose, delivery, authenticator, release, databases].flat();
  if (conda.length > 0)
    console.log(`conda-forge packages to install with micromamba: ${conda.join(" ")}`);
  const ends = isFull ? versionEnds.filter((end) => !hasVersionedTools(end)) : [];
  if (ends.length > 0) console.log(`Supported versions of programs to unpack: ${ends.join(" ")}`);
  const lacksVmImage = tier === "long" && canBuildVmImage && !existsSync(vmImageDirectory);
  if (lacksVmImage) console.log(`Virtual machine image to build: ${vmImageDirectory}`);
  if (values.yes) {
    if (missing.length > 0) await install(missing);
    for (const engine of engines) await unpackEngine(engine);
    if (kubernetes.length > 0) await installCondaPackages(kubernetes);
    if (backups.length > 0) await installCondaPackages(backups, backupToolsPrefix);
    if (compose.length > 0) await installCondaPackages(compose, composePrefix);
    if (delivery.length > 0) await installCondaPackages(delivery, deliveryToolsPrefix);
    if (authenticator.length > 0) await installCondaPackages(authenticator, authenticatorPrefix);
    if (release.length > 0) await installCondaPackages(release, releaseToolsPrefix);
    for (const name of databases) await installCondaPackages([name], databasePrefix(name));
    for (const end of ends) await installVersionedTools(end);
    if (lacksVmImage) await buildVmImage();
  } else if (lacksVmImage || missing.length + engines.length + conda.length + ends.length > 0) {
    console.log("To install them, run this again as root with `-- --yes`.");
  }
} catch (error) {
  console.error(`setup:test: ${messageOf(error)}`);
  process.exitCode = 1;
}
