import { Command, CommanderError } from "commander";
import { messageOf } from "../lib/index.ts";
import { visible } from "../lib/visible.ts";
import {
  addOptions,
  addProjectName,
  clientOptions,
  givenBefore,
  optionsOf,
  outputOptions,
  shared,
} from "./client-command.ts";
import { projectFiles } from "./groups/arguments.ts";
import { addCertificates } from "./groups/certificates.ts";
import { addChanging, addQueue } from "./groups/changing.ts";
import { addCompletion } from "./groups/completion.ts";
import { addContexts } from "./groups/contexts.ts";
import { addDebugging } from "./groups/debugging.ts";
import { addExplaining } from "./groups/explaining.ts";
import { addFirewall } from "./groups/firewall.ts";
import { addImages } from "./groups/images.ts";
import { addJobs } from "./groups/jobs.ts";
import { addKeeping } from "./groups/keeping.ts";
import { addManifests } from "./groups/manifests.ts";
import { addMeasuring } from "./groups/measuring.ts";
import { addNamespaces } from "./groups/namespaces.ts";
import { addNodes } from "./groups/nodes.ts";
import { addRegistries } from "./groups/registries.ts";
import { addPromotion, addRollouts } from "./groups/rollouts.ts";
import { addReaching, addRunning } from "./groups/running.ts";
import { addSeeing } from "./groups/seeing.ts";
import { addTokens } from "./groups/tokens.ts";
import { addUpgrade } from "./groups/upgrade.ts";
import { addValues } from "./groups/values.ts";
import { addViewing } from "./groups/viewing.ts";
import { addVolumes } from "./groups/volumes.ts";
import { groupedHelp } from "./help.ts";
import { hasPrinted, parseAndRun } from "./parse.ts";
import { outputOf, type Shared } from "./project/process-session.ts";
import { exitCode, exitCodeOf } from "./session/exit-code.ts";
import { watchReaders } from "./session/reader.ts";
import { type Asked, typedHere } from "./session/typed-here.ts";

/**
 * Builds the CLI with all client commands; the entry point adds `daemon`. Each group only declares
 * its commands and imports an implementation when it runs, which keeps startup fast.
 */
export function makeProgram(version: string): Command {
  const program = new Command("skein")
    .description("A masterless container orchestrator: every node runs the same daemon.")
    .version(version, "-V, --version")
    .exitOverride()
    .configureHelp(groupedHelp)
    // A rejected line may still match an alias. Otherwise `runProgram` prints the error.
    .configureOutput({ outputError: () => undefined })
    .showSuggestionAfterError(true);
  // As in docker and kubectl, global flags may come before or after the command name.
  addOptions(program, clientOptions);
  addProjectName(program);
  projectFiles(program);
  program.option("--here", "limit names and lists to the project in this folder");
  addSeeing(program);
  addViewing(program);
  addMeasuring(program);
  addNodes(program);
  addFirewall(program);
  addUpgrade(program);
  addRunning(program);
  addReaching(program);
  addChanging(program);
  addQueue(program);
  addVolumes(program);
  addNamespaces(program);
  addValues(program);
  addCertificates(program);
  addTokens(program);
  addContexts(program);
  addManifests(program);
  addImages(program);
  addRegistries(program);
  addExplaining(program);
  addRollouts(program);
  addPromotion(program);
  addJobs(program);
  addKeeping(program);
  addDebugging(program, version);
  addCompletion(program);
  addVersion(program, version);
  return program;
}

function addVersion(program: Command, version: string): void {
  const command = program.command("version").description("show the CLI version");
  addOptions(command, outputOptions);
  shared(command, async (_, own: Shared) => {
    const { node } = process.versions;
    const isJson = outputOf({ ...givenBefore(command), ...own }) === "json";
    process.stdout.write(
      isJson ? `${JSON.stringify({ version, node })}\n` : `skein ${version} (node ${node})\n`,
    );
  });
}

/** Runs the command line and resolves with the exit status; errors are printed, never thrown. */
export async function runProgram(program: Command, argv: readonly string[]): Promise<number> {
  const isLossOfReader = watchReaders(program);
  let asked: Asked = {};
  program.hook("preAction", (_program, command) => {
    asked = optionsOf(command);
  });
  try {
    await parseAndRun(program, argv);
    return Number(process.exitCode ?? exitCode.done);
  } catch (error) {
    if (isLossOfReader(error)) return exitCode.readerGone;
    if (error instanceof CommanderError) {
      if (!hasPrinted(error)) process.stderr.write(visible(`${error.message}\n`));
      return error.exitCode === 0 ? exitCode.done : exitCode.usage;
    }
    process.stderr.write(visible(`skein: ${typedHere(messageOf(error), asked)}\n`));
    return exitCodeOf(error);
  }
}
