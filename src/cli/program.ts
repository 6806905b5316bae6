import { Command, CommanderError } from "commander";
import { escapeControls } from "../lib/escape-controls.ts";
import { messageOf } from "../lib/index.ts";
import {
  addOptions,
  addProjectName,
  clientOptions,
  outputOptions,
  parentOptions,
  resolveOptions,
  setAction,
} from "./command-action.ts";
import { addProjectFlags } from "./groups/arguments.ts";
import { addCertificateCommands } from "./groups/certificates.ts";
import { addClusterStateCommands } from "./groups/cluster-state.ts";
import { addCompletionCommands } from "./groups/completion.ts";
import { addContextCommands } from "./groups/contexts.ts";
import { addDebugCommands } from "./groups/debug.ts";
import { addCopyAndForwardCommands, addExecCommands } from "./groups/exec.ts";
import { addExplainCommands } from "./groups/explain.ts";
import { addFirewallCommands } from "./groups/firewall.ts";
import { addImageCommands } from "./groups/images.ts";
import { addJobCommands } from "./groups/jobs.ts";
import { addLifecycleCommands, addQueueCommands } from "./groups/lifecycle.ts";
import { addManifestCommands } from "./groups/manifests.ts";
import { addMetricsCommands } from "./groups/metrics.ts";
import { addNamespaceCommands } from "./groups/namespaces.ts";
import { addNodeCommands } from "./groups/nodes.ts";
import { addNotifyCommands } from "./groups/notifications.ts";
import { addObserveCommands } from "./groups/observe.ts";
import { addPolicyCommands } from "./groups/policies.ts";
import { addRegistryCommands } from "./groups/registries.ts";
import { addPromoteCommand, addRolloutCommands } from "./groups/rollouts.ts";
import { addSecretCommands } from "./groups/secrets.ts";
import { addSourceCommands } from "./groups/sources.ts";
import { addTokenCommands } from "./groups/tokens.ts";
import { addUiCommand } from "./groups/ui.ts";
import { addUpgradeCommand } from "./groups/upgrade.ts";
import { addVolumeCommands } from "./groups/volumes.ts";
import { addHelpCommand, groupedHelp } from "./help.ts";
import { isHelpOrVersionExit, parseAndRun } from "./parse.ts";
import { type GlobalOptions, parseOutputFormat } from "./project/process-session.ts";
import { handleBrokenPipes } from "./session/broken-pipe.ts";
import { exitCode, exitCodeOf } from "./session/exit-code.ts";
import { qualifyCommands, type TargetFlags } from "./session/qualify-commands.ts";

/** Each group only declares its commands, and imports an implementation when it runs. */
const commandGroups: readonly ((program: Command, version: string) => void)[] = [
  addObserveCommands,
  addUiCommand,
  addMetricsCommands,
  addNodeCommands,
  addFirewallCommands,
  addUpgradeCommand,
  addExecCommands,
  addCopyAndForwardCommands,
  addLifecycleCommands,
  addQueueCommands,
  addVolumeCommands,
  addNamespaceCommands,
  addPolicyCommands,
  addSecretCommands,
  addCertificateCommands,
  addTokenCommands,
  addContextCommands,
  addManifestCommands,
  addSourceCommands,
  addImageCommands,
  addRegistryCommands,
  addNotifyCommands,
  addExplainCommands,
  addRolloutCommands,
  addPromoteCommand,
  addJobCommands,
  addClusterStateCommands,
  addDebugCommands,
  addCompletionCommands,
  addVersionCommand,
  addHelpCommand,
];

/** Builds the CLI with all client commands; the entry point adds `daemon`. */
export function makeProgram(version: string): Command {
  const program = makeRootCommand(version);
  for (const addGroup of commandGroups) addGroup(program, version);
  return program;
}

/**
 * Builds and runs the CLI. Declaring every command would be a seventh of the time that `up` needs
 * before its first request, so it gets the others only if its command line needs an alias or a hint.
 */
export async function runCommandLine(
  argv: readonly string[],
  { version, addHostCommands }: { version: string; addHostCommands(program: Command): void },
): Promise<number> {
  if (argv[0] !== "up") {
    const program = makeProgram(version);
    addHostCommands(program);
    return await runProgram(program, argv);
  }
  // As in the full program, the flags after `up` are its own. Otherwise Compose's `up -V` would
  // print the version and exit with 0.
  const program = makeRootCommand(version).enablePositionalOptions();
  addLifecycleCommands(program);
  return await runProgram(program, argv, () => {
    const others = commandGroups.filter((addGroup) => addGroup !== addLifecycleCommands);
    for (const addGroup of others) addGroup(program, version);
    addHostCommands(program);
  });
}

function makeRootCommand(version: string): Command {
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
  addProjectFlags(program);
  program.option("--here", "limit names and lists to the project in this folder");
  return program;
}

function addVersionCommand(program: Command, version: string): void {
  const command = program.command("version").description("show the CLI version");
  addOptions(command, outputOptions);
  setAction(command, async (_, own: GlobalOptions) => {
    const { node } = process.versions;
    const isJson = parseOutputFormat({ ...parentOptions(command), ...own }) === "json";
    process.stdout.write(
      isJson ? `${JSON.stringify({ version, node })}\n` : `skein ${version} (node ${node})\n`,
    );
  });
}

/** Runs the command line and resolves with the exit status; errors are printed, never thrown. */
export async function runProgram(
  program: Command,
  argv: readonly string[],
  declareOtherCommands?: () => void,
): Promise<number> {
  const isBrokenPipe = handleBrokenPipes(program);
  let targetFlags: TargetFlags = {};
  program.hook("preAction", (_program, command) => {
    targetFlags = resolveOptions(command);
  });
  try {
    await parseAndRun(program, argv, declareOtherCommands);
    return Number(process.exitCode ?? exitCode.done);
  } catch (error) {
    if (isBrokenPipe(error)) return exitCode.brokenPipe;
    if (error instanceof CommanderError) {
      const message = qualifyCommands(error.message, targetFlags);
      if (!isHelpOrVersionExit(error)) process.stderr.write(escapeControls(`${message}\n`));
      return error.exitCode === 0 ? exitCode.done : exitCode.usage;
    }
    process.stderr.write(
      escapeControls(`skein: ${qualifyCommands(messageOf(error), targetFlags)}\n`),
    );
    return exitCodeOf(error);
  }
}
