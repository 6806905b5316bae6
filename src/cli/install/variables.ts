import { resolve } from "node:path";
import type { Option } from "commander";
import { systemDataDirectory } from "../../lib/io/service-unit.ts";
import { type DaemonFlags, SettingsError } from "../../node/settings.ts";
import { listFlag, type Setting } from "../session/confirm-dropped.ts";

/** The environment file of the installed daemon, with one variable per flag. */
export type DaemonVariables = Readonly<Record<string, string>>;

function toVariableName(option: Option): string {
  const name = option.name() === "label" ? "labels" : option.name();
  return `SKEIN_${name.toUpperCase().replaceAll("-", "_")}`;
}

/** Converts daemon flags to variables. As in `skein daemon`, a flag overrides the environment. */
export function flagsToVariables(
  options: readonly Option[],
  flags: DaemonFlags,
  environment: NodeJS.ProcessEnv,
): DaemonVariables {
  const labelWithComma = flags.label?.find((label) => label.includes(","));
  if (labelWithComma !== undefined) {
    throw new SettingsError(
      "usage",
      `--label: "${labelWithComma}" contains a comma. Use one --label for each`,
    );
  }
  const given = new Map(Object.entries(flags));
  const pairs = options.flatMap((option) => {
    const name = toVariableName(option);
    const value = given.get(option.attributeName())?.toString() ?? environment[name];
    if (value === undefined) return [];
    if (/\p{Cc}/u.test(value)) {
      throw new SettingsError(
        "usage",
        `${option.long}: the value must be a single line of text. Remove line breaks and control characters`,
      );
    }
    // A service starts in another directory.
    const isPath = name.endsWith("_DIR")
      ? value !== ""
      : name.endsWith("_HOOK") && value.includes("/");
    return [[name, isPath ? resolve(value) : value]];
  });
  return Object.fromEntries(pairs);
}

/** The entries of the lists that one flag replaces as a whole. */
export function listRepeatedSettings(variables: DaemonVariables): readonly Setting[] {
  // Another value for a label's name changes that label.
  const labels = listFlag("--label", variables["SKEIN_LABELS"]).map(({ text }) => ({
    key: text.replace(/=.*/, ""),
    text,
  }));
  return [
    ...labels,
    ...listFlag("--trusted-proxy", variables["SKEIN_TRUSTED_PROXY"]),
    ...listFlag("--proxy-protocol", variables["SKEIN_PROXY_PROTOCOL"]),
  ];
}

/** Formats an `EnvironmentFile=` of systemd.exec(5). Empty values are omitted. */
export function formatEnvironmentFile(variables: DaemonVariables): string {
  const lines = Object.entries(variables)
    .filter(([, value]) => value !== "")
    .map(([name, value]) => `${name}="${value.replace(/["\\`$]/g, "\\$&")}"\n`);
  return `# Settings of the daemon. Change them with: sudo skein install\n${lines.sort().join("")}`;
}

export function parseEnvironmentFile(text: string): DaemonVariables {
  const lines = text.replaceAll("\\\n", "").matchAll(/^[ \t]*(\w+)[ \t]*=(.*)$/gm);
  return Object.fromEntries(
    lines.map(([, name, value = ""]) => [name, splitSystemdWords(value).join(" ")]),
  );
}

/** Splits at whitespace that is neither quoted nor escaped. */
export function splitSystemdWords(text: string): readonly string[] {
  const words = text.match(/(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|\S)+/g) ?? [];
  return words.map((word) =>
    word.replace(
      /"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)/g,
      (_, double?: string, single?: string, escaped?: string) =>
        double?.replace(/\\(["\\`$])/g, "$1") ?? single ?? escaped ?? "",
    ),
  );
}

/**
 * Lays the given settings over those of the installed service. Undefined if they name another data
 * directory, whose daemon is not that service.
 */
export function mergeInstalledVariables(
  installed: DaemonVariables,
  given: DaemonVariables,
): DaemonVariables | undefined {
  const dataDirectory = installed["SKEIN_DATA_DIR"] ?? systemDataDirectory;
  if ((given["SKEIN_DATA_DIR"] ?? dataDirectory) !== dataDirectory) return undefined;
  // The stored token file was deleted after the first join.
  const merged = { ...installed, SKEIN_DATA_DIR: dataDirectory, SKEIN_TOKEN_FILE: "", ...given };
  return Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== ""));
}
