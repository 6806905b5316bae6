import { realpathSync } from "node:fs";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import type { Trial } from "../../../api/contract/cluster/upgrade.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import { ownDirectory } from "../../../node/identity/own-directory.ts";
import { defaultDataDirectory } from "../../../node/settings.ts";
import { become, chooseVersion } from "./launch.ts";
import { ownProgramIn } from "./older-package.ts";
import { ownTrial } from "./trial.ts";
import { Versions } from "./versions.ts";

/** By the environment, as the version that goes on may be another program in this process. */
const failureVariable = "SKEIN_FAILED_TRIAL";

/** Which version has failed its trial just before this daemon began, and why. To be asked once. */
export function failedTrial(): string | undefined {
  const failure = process.env[failureVariable];
  delete process.env[failureVariable];
  return failure;
}

/**
 * What `skein daemon` does before it reads its flags, which may be those of a later version.
 * Resolves only where the package in `root` is the one to run; with its trial, if it is on one.
 */
export async function launchDaemon(
  root: string,
  args: readonly string[],
): Promise<Trial | undefined> {
  const trial = ownTrial();
  if (trial !== undefined) return trial;
  const note = (text: string) => process.stderr.write(`skein: ${text}\n`);
  try {
    const data = dataDirectoryOf(args, process.env);
    const versions = new Versions(data, root);
    const state = versions.stored();
    if (state === undefined) return undefined;
    const isOwnTurn = state.current.isInstalled && state.installed.root === root;
    if (isOwnTurn && state.trial === undefined) return undefined;
    // It closes one that was only left open, as the daemon would.
    ownDirectory(data);
    versions.refuseOpen();
    const chosen = await chooseVersion(versions, { args, clock, note });
    if (chosen === undefined) process.exit(0);
    const { failure } = versions.read();
    if (state.trial !== undefined && failure !== undefined)
      process.env[failureVariable] = `${state.trial.of.name} has failed its trial: ${failure}`;
    return realpathSync(chosen) === root ? undefined : become(ownProgramIn(chosen), args);
  } catch (error) {
    note(messageOf(error));
    // With 2, systemd does not try again.
    return process.exit(codeOf(error) === "invalid" ? 2 : 1);
  }
}

export function dataDirectoryOf(args: readonly string[], environment: NodeJS.ProcessEnv): string {
  const options = { "data-dir": { type: "string" } } as const;
  const given = parseArgs({ args: [...args], options, strict: false }).values["data-dir"];
  return typeof given === "string"
    ? given
    : (environment["SKEIN_DATA_DIR"] ?? defaultDataDirectory(environment));
}

/** Of the package that has this entry. */
export function rootOf(mainPath: string): string {
  return dirname(dirname(mainPath));
}
