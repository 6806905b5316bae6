// Renders the systemd unit, and reads the settings of an existing one in order to take it over.

import { globSync } from "node:fs";
import { Command, type Option } from "commander";
import { fillUnitTemplate, generatedMarker } from "../../lib/io/service-unit.ts";
import { CliError } from "../session/cli-error.ts";
import { installPaths } from "./paths.ts";
import { readTextIfExists } from "./system.ts";
import {
  type DaemonVariables,
  flagsToVariables,
  parseEnvironmentFile,
  splitSystemdWords,
} from "./variables.ts";

/** A line in the unit of earlier packages. That npm name belongs to another project. */
const legacyDocumentationLine = "Documentation=https://www.npmjs.com/package/skein";

/** Renders the unit. `template` is deploy/skein.service; `program` is the command link's target. */
export function renderUnit(template: string, dataDirectory: string, program: string): string {
  // npm deletes the link when it removes a package of that name, even if it did not create it.
  const relink = `ExecStartPre=-/bin/sh -c '[ -e ${installPaths.command} ] || ln -sf ${program} ${installPaths.command}'`;
  const quoted = JSON.stringify(dataDirectory.replaceAll("%", "%%"));
  return fillUnitTemplate(template, { relink, mounts: `RequiresMountsFor=${quoted}` });
}

type UnitPaths = Readonly<Record<"unit" | "dropIns" | "settings", string>>;

export type Setup = {
  /** The daemon's current environment. */
  readonly variables: DaemonVariables;
  /** For a hand-written unit: the drop-ins that preserve its other directives, by path. */
  readonly dropIns: ReadonlyMap<string, string>;
};

/**
 * Reads the current setup, whether generated or hand-written.
 *
 * @throws CliError `conflict` if taking the unit over would change its behaviour
 */
export function readSetup(
  template: string,
  options: readonly Option[],
  paths: UnitPaths = installPaths,
): Setup {
  const unit = readTextIfExists(paths.unit);
  const stored = parseEnvironmentFile(readTextIfExists(paths.settings) ?? "");
  if (unit === undefined || unit.startsWith(generatedMarker))
    return { variables: stored, dropIns: new Map() };
  const unitLines = parseLines(unit);
  const added = globSync(`${paths.dropIns}/*.conf`)
    .sort()
    .map((path) => ({ path, lines: parseLines(readTextIfExists(path) ?? "") }));
  const all = [...unitLines, ...added.flatMap(({ lines }) => lines)];
  const variables = { ...stored, ...readDaemonVariables(all, options, paths.unit) };
  const usual = new Set([...parseLines(template), legacyDocumentationLine]);
  const unusual = unitLines.filter(
    (line) => line.startsWith("[") || (/^\w/.test(line) && !usual.has(line)),
  );
  const files = added.filter(({ lines }) => lines.some(isSetting));
  if (unusual.some((line) => /^\w/.test(line) && !isSetting(line))) {
    files.push({ path: `${paths.dropIns}/00-taken-over.conf`, lines: unusual });
  }
  const rest = (lines: readonly string[]) => lines.filter((line) => !isSetting(line)).join("\n");
  return {
    variables,
    dropIns: new Map(files.map(({ path, lines }) => [path, `${rest(lines)}\n`])),
  };
}

function parseLines(text: string): readonly string[] {
  const lines = text.trim().replaceAll("\\\n", " ").split("\n");
  return lines.map((line) => line.trim().replace(/^(\w+)\s*=\s*/, "$1="));
}

function isSetting(line: string): boolean {
  return /^(ExecStart|Environment|EnvironmentFile)=/.test(line);
}

/** Returns a directive's values. An empty assignment resets the list. */
function readDirective(lines: readonly string[], key: string): readonly string[] {
  const values = lines.flatMap((line) =>
    line.startsWith(`${key}=`) ? line.slice(key.length + 1) : [],
  );
  return values.slice(values.lastIndexOf("") + 1);
}

function readDaemonVariables(
  lines: readonly string[],
  options: readonly Option[],
  path: string,
): DaemonVariables {
  const refuse = (reason: string) =>
    new CliError(
      "conflict",
      `${path} cannot be taken over: ${reason}. Change that, or remove the unit.`,
    );
  const user = readDirective(lines, "User").at(-1) ?? "root";
  if (user !== "root" && user !== "0") throw refuse(`it runs as ${user}, not as root`);
  const words = splitSystemdWords(readDirective(lines, "ExecStart").at(-1) ?? "");
  if (!words[0]?.endsWith("skein") || words[1] !== "daemon") {
    throw refuse('its ExecStart does not begin with "skein daemon"');
  }
  const assigned = readDirective(lines, "Environment").flatMap(splitSystemdWords);
  const unexpanded = /[$%]\S*/.exec(words.join(" ")) ?? /%./.exec(assigned.join(" "));
  if (unexpanded !== null) throw refuse(`only systemd can expand ${unexpanded[0]}`);
  const daemon = new Command().exitOverride();
  for (const option of options) daemon.addOption(option);
  const { operands, unknown } = daemon.parseOptions(words.slice(2));
  const [stray] = [...unknown, ...operands];
  if (stray !== undefined) throw refuse(`${stray} is not a flag of the daemon`);
  const files = readDirective(lines, "EnvironmentFile").map((file) =>
    readTextIfExists(file.replace(/^-/, "")),
  );
  return {
    ...Object.fromEntries(assigned.map((pair) => pair.split(/=(.*)/, 2))),
    ...parseEnvironmentFile(files.join("\n")),
    ...flagsToVariables(options, daemon.opts(), {}),
  };
}
