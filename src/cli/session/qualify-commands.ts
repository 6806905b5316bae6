// Adds the user's `--host`, `--context` and `-f` flags to the commands in the CLI's output, so that
// they can be pasted as printed. Messages name no cluster themselves, because the daemon composes
// and stores many of them before it knows who will read them.

import { shellQuoteIfNeeded } from "../../lib/index.ts";
import { parseSocketPath } from "./socket-path.ts";

/** The flags that selected the cluster and the project. */
export type TargetFlags = {
  readonly host?: string;
  readonly context?: string;
  readonly tokenFile?: string;
  /** What a variable selected, if no flag did. */
  readonly fromVariables?: { readonly host?: string; readonly context?: string };
  /** The arguments that selected the Compose files and the namespace. */
  readonly project?: readonly string[];
};

/**
 * A variable may have been set for one command only, or in a CI job whose output is pasted
 * elsewhere. A socket is left out: it chooses this host's daemon, as `SKEIN_DATA_DIR` does.
 */
export function withClusterVariables<Flags extends TargetFlags>(
  flags: Flags,
  { SKEIN_HOST: host, SKEIN_CONTEXT: context }: NodeJS.ProcessEnv,
): Flags {
  if (flags.host !== undefined || flags.context !== undefined) return flags;
  if (host) return parseSocketPath(host) ? flags : { ...flags, fromVariables: { host } };
  return context ? { ...flags, fromVariables: { context } } : flags;
}

/** The arguments that select the same cluster and the same project again. */
type Target = { readonly cluster: readonly string[]; readonly project: readonly string[] };

/** The commands that take `--host`. The others act on the host where they run. */
const clusterCommands =
  "audit|backup|build|ca|certificate|cluster-name|config|config-file|convert|cp|cron|debug|doctor|down|events|exec|export|firewall|history|image|inspect|job|kubeconfig|lint|logs|ls|node(?! rejoin)|notify|ns|once|owner|plan|policy|port-forward|prometheus|promote|ps|pull|queue|rebalance|recover|registry|restart|restore|rm|rollback|rollout|route|run|scale|secret|source|start|status|stop|token|top|ui|up|upgrade|voters|volume|whoami|why";
const kubectlCommands =
  "annotate|api-resources|apply|create|debug|delete|describe|edit|exec|get|label|logs|patch|port-forward|rollout|scale|set";

/** A program's name before one of its commands. One that names a cluster itself does not match. */
const commandStart = new RegExp(
  String.raw`(?<![\w./=-])(?:skein (?=(?:${clusterCommands})(?![\w-]))|kubectl (?=(?:${kubectlCommands})(?![\w-])))`,
  "g",
);

/** A command that reads a Compose file, but names no file or namespace. */
const needsProject = /^(?:up|once|build|convert)\b(?![^`\n]* (?:-[fn]|--env-file|--profile) )/;

/** Messages put the output of a container or program in double quotes, without escaping it. */
const quotation = /(?<![^\s([=:])"(?:[^"\\\n]|\\.|"\w[^"\n]*")*"(?!\w)/g;

/** A noncharacter, which stands for the space after a program's name until the text is written. */
const protectedSpace = "\ufdd0";

/** Marks a value or another program's output within a message, so that it is printed unchanged. */
export function asUserText(text: string): string {
  return text.replace(commandStart, (start) => start.replace(" ", protectedSpace));
}

/** Returns the text to write: each command has the flags, and the user's text is as it was. */
export function qualifyCommands(text: string, flags: TargetFlags): string {
  return addTargetFlags(text, flags).replace(/(?<=skein|kubectl)\ufdd0/g, " ");
}

/** Like {@link qualifyCommands}, for a part of the output that is laid out before it is printed. */
export function addTargetFlags(text: string, flags: TargetFlags): string {
  const { tokenFile, project = [] } = flags;
  const { host, context } = flags.fromVariables ?? flags;
  const options = { "--host": host, "--context": context, "--token-file": tokenFile };
  const cluster: string[] = [];
  for (const [option, value] of Object.entries(options)) {
    if (value !== undefined && (host ?? context) !== undefined) cluster.push(option, value);
  }
  return addTargetArguments(text, { cluster, project });
}

/** The arguments go right after the program's name, so they never reach a container's command. */
export function addTargetArguments(text: string, { cluster, project }: Target): string {
  if (cluster.length === 0 && project.length === 0) return text;
  const marked = text.replace(quotation, asUserText);
  return marked.replace(commandStart, (start, offset: number) => {
    // Only the user's kubeconfig has kubectl's name for the cluster. With the placeholder, a pasted
    // command fails instead of reaching the current context.
    if (start === "kubectl ") return cluster.length === 0 ? start : "kubectl --context CONTEXT ";
    const rest = marked.slice(offset + start.length);
    const words = needsProject.test(rest) ? [...cluster, ...project] : cluster;
    return `${["skein", ...words.map(shellQuoteIfNeeded)].join(" ")} `;
  });
}

/** Returns the arguments that select the same files and namespace again. */
export function toProjectArguments(
  namespace: string | undefined,
  {
    file = [],
    envFile = [],
    profile = [],
  }: Partial<Record<"file" | "envFile" | "profile", readonly string[]>>,
): readonly string[] {
  return [
    ...(namespace === undefined ? [] : ["-n", namespace]),
    ...file.flatMap((each) => ["-f", each]),
    ...envFile.flatMap((each) => ["--env-file", each]),
    ...profile.flatMap((each) => ["--profile", each]),
  ];
}
