// The `COMPOSE_*` variables, which configure Compose itself. Each one works or is reported.

import { findClosestMatch } from "../../lib/did-you-mean.ts";

type Variables = Readonly<Record<string, string>>;

const switches = [
  "COMPOSE_DISABLE_ENV_FILE",
  "COMPOSE_IGNORE_ORPHANS",
  "COMPOSE_REMOVE_ORPHANS",
] as const;

const supported: readonly string[] = [
  ...switches,
  "COMPOSE_ENV_FILES",
  "COMPOSE_FILE",
  "COMPOSE_PATH_SEPARATOR",
  "COMPOSE_PROFILES",
  "COMPOSE_PROJECT_NAME",
];

/** These choose the env files, so Compose reads them before any of those files. */
const envFileSelectors = ["COMPOSE_DISABLE_ENV_FILE", "COMPOSE_ENV_FILES"];

const plainProgress = "progress is always plain text on standard error";
const noRemoteFiles = "Compose files are not read from URLs";
const noWatch = "files are not watched";
const noWindows = "Windows paths are not converted";
const onlyVersion1 = "only version 1 of Compose read it";

/** The settings that have no effect, and why. */
const unsupported: ReadonlyMap<string, string> = new Map([
  ["COMPOSE_ANSI", plainProgress],
  ["COMPOSE_API_VERSION", onlyVersion1],
  ["COMPOSE_BAKE", "images are built one by one, without Bake"],
  ["COMPOSE_COMPATIBILITY", "`deploy` always applies, and Skein names the containers itself"],
  ["COMPOSE_CONVERT_WINDOWS_PATHS", noWindows],
  ["COMPOSE_DOCKER_CLI_BUILD", onlyVersion1],
  ["COMPOSE_EXPERIMENTAL", "there are no experimental features"],
  ["COMPOSE_EXPERIMENTAL_GIT_REMOTE", noRemoteFiles],
  ["COMPOSE_EXPERIMENTAL_OCI_REMOTE", noRemoteFiles],
  ["COMPOSE_EXPERIMENTAL_WATCH_TAR", noWatch],
  ["COMPOSE_FORCE_WINDOWS_HOST", noWindows],
  ["COMPOSE_HTTP_TIMEOUT", onlyVersion1],
  ["COMPOSE_INTERACTIVE_NO_CLI", onlyVersion1],
  ["COMPOSE_MENU", "there is no interactive menu"],
  ["COMPOSE_PARALLEL_LIMIT", "each node limits its own pulls and starts"],
  ["COMPOSE_PROGRESS", plainProgress],
  ["COMPOSE_STATUS_STDOUT", plainProgress],
  ["COMPOSE_TLS_VERSION", onlyVersion1],
  ["COMPOSE_WATCH_WINDOWS_BUFFER_SIZE", noWatch],
]);

/** The spellings that Compose accepts. It takes any other, such as `yes`, for false. */
const truePattern = /^\s*(?:1|t|true|y)\s*$/i;
const falsePattern = /^\s*(?:0|f|false|n|no|off)\s*$/i;

export function isSwitchOn(variables: Variables, name: (typeof switches)[number]): boolean {
  return truePattern.test(variables[name] ?? "");
}

/** Returns the items of a list such as `COMPOSE_PROFILES`. An empty variable counts as unset. */
export function readList(variables: Variables, name: string, separator = ","): readonly string[] {
  const items = variables[name]?.split(separator) ?? [];
  return items.map((item) => item.trim()).filter((item) => item !== "");
}

/**
 * Returns a notice for each `COMPOSE_*` variable that is set and does not do what it says. The
 * notices quote no value, since it may come from an encrypted file.
 */
export function reportIgnoredSettings(project: {
  /** All variables, including those of the env files. */
  readonly values: Variables;
  /** The variables that were set before the env files were read. */
  readonly given: Variables;
  readonly files: readonly { readonly text: string }[];
}): readonly string[] {
  const { values, given, files } = project;
  const notices: string[] = [];
  for (const name of Object.keys(values).sort()) {
    const value = values[name];
    if (!name.startsWith("COMPOSE_") || !value) continue;
    const reason = unsupported.get(name);
    if (reason !== undefined) {
      notices.push(`${name} has no effect: ${reason}`);
    } else if (envFileSelectors.includes(name) && given[name] === undefined) {
      notices.push(
        `${name} has no effect in an env file, as in Compose; set it in the environment`,
      );
    } else if (switches.some((each) => each === name)) {
      if (!truePattern.test(value) && !falsePattern.test(value))
        notices.push(`${name} is neither true nor false, so it counts as false`);
    } else if (!supported.includes(name)) {
      // Projects also give this prefix to variables of their own.
      const isUsed = files.some(({ text }) => text.includes(name));
      if (!isUsed) notices.push(describeUnknownSetting(name));
    }
  }
  return notices;
}

function describeUnknownSetting(name: string): string {
  const suggestion = findClosestMatch(name, supported);
  const hint = suggestion === undefined ? "" : `; did you mean ${suggestion}?`;
  return `${name} is not a known setting, so it is only an ordinary variable${hint}`;
}
