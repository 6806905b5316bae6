// The launcher of `skein daemon`: verifies a pending upgrade, then executes the selected version.

import { realpathSync } from "node:fs";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import type { UpgradeVerification } from "../../../api/contract/cluster/upgrade.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import {
  isOperable,
  rollingUpgradeRule,
  upgradePaths,
} from "../../../model/state/fsm/upgrade-path.ts";
import { ensureSecureDirectory } from "../../../node/identity/secure-directory.ts";
import { defaultDataDirectory } from "../../../node/settings.ts";
import { programPath } from "./package.ts";
import { chooseVersion, execProgram } from "./select-version.ts";
import { takeVerification } from "./verification.ts";
import { VersionStore } from "./version-store.ts";

/** Passed in the environment, because this process may exec another version. */
const failureVariable = "SKEIN_FAILED_TRIAL";

/**
 * Returns the verification failure that preceded this daemon's start, if any. Only the first call
 * does.
 */
export function takeVerificationFailure(): string | undefined {
  const failure = process.env[failureVariable];
  delete process.env[failureVariable];
  return failure;
}

/**
 * Runs before `skein daemon` parses its flags, which may belong to a later version. Resolves only
 * if the package in `root` is the one to run, with the verification that it is under, if any.
 */
export async function launchDaemon(
  root: string,
  args: readonly string[],
): Promise<UpgradeVerification | undefined> {
  const verification = takeVerification();
  if (verification !== undefined)
    return isOperable(verification) ? verification : refuseRollingUpgrade(verification);
  const note = (text: string) => process.stderr.write(`skein: ${text}\n`);
  try {
    const data = resolveDataDirectory(args, process.env);
    const versions = new VersionStore(data, root);
    const state = versions.stored();
    if (state === undefined) return undefined;
    const isSelected = state.current.isInstalled && state.installed.root === root;
    if (isSelected && state.trial === undefined) return undefined;
    // Tightens loose permissions first, as the daemon would.
    ensureSecureDirectory(data);
    versions.requireSecure();
    const chosen = await chooseVersion(versions, { args, clock, note });
    if (chosen === undefined) process.exit(0);
    const { failure } = versions.read();
    if (state.trial !== undefined && failure !== undefined)
      process.env[failureVariable] = `${state.trial.of.name} failed verification: ${failure}`;
    return realpathSync(chosen) === root ? undefined : execProgram(programPath(chosen), args);
  } catch (error) {
    note(messageOf(error));
    // systemd does not restart the daemon after status 2.
    return process.exit(codeOf(error) === "invalid" ? 2 : 1);
  }
}

/**
 * Fails a verification whose predecessor cannot run beside this release. That happens before the
 * daemon opens its data or its proxy, so the node returns to the predecessor unchanged.
 */
function refuseRollingUpgrade({ report }: UpgradeVerification): never {
  // The predecessor ends the sentence.
  const reason = `${rollingUpgradeRule}. ${upgradePaths}`.slice(0, -1);
  report({ kind: "unwell", reason });
  return process.exit(1);
}

function resolveDataDirectory(args: readonly string[], environment: NodeJS.ProcessEnv): string {
  const options = { "data-dir": { type: "string" } } as const;
  const given = parseArgs({ args: [...args], options, strict: false }).values["data-dir"];
  return typeof given === "string"
    ? given
    : (environment["SKEIN_DATA_DIR"] ?? defaultDataDirectory(environment));
}

/** Returns the root of the package that contains this entry point. */
export function packageRootOf(mainPath: string): string {
  return dirname(dirname(mainPath));
}
