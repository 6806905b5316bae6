// Renders the systemd unit, and reads the settings of an existing one in order to take it over.

import { globSync } from "node:fs";
import { Command, type Option } from "commander";
import { CliError } from "../session/cli-error.ts";
import { places } from "./places.ts";
import { textOf } from "./system.ts";
import { readVariables, type Variables, variablesOf, wordsOf } from "./variables.ts";

/** A line in the unit of earlier packages. That npm name belongs to another project. */
const strayLink = "Documentation=https://www.npmjs.com/package/skein";
/**
 * The first line of a generated unit. Installed units are recognized by it, so it must not change.
 */
const mark = "# Written anew by each install. Add to it with: systemctl edit skein";

/** Renders the unit. `template` is deploy/skein.service; `program` is the command link's target. */
export function unitText(shipped: string, dataDirectory: string, program: string): string {
  // npm deletes the link when it removes a package of that name, even if it did not create it.
  const relink = `ExecStartPre=-/bin/sh -c '[ -e ${places.command} ] || ln -sf ${program} ${places.command}'`;
  const quoted = JSON.stringify(dataDirectory.replaceAll("%", "%%"));
  return shipped
    .replace(/^#.*/, mark)
    .replace(/^(?=ExecStart=)/m, () => `${relink}\n`)
    .replace(/^RequiresMountsFor=.*/m, () => `RequiresMountsFor=${quoted}`);
}

type Places = Readonly<Record<"unit" | "dropIns" | "settings", string>>;

export type Setup = {
  /** The daemon's current environment. */
  readonly variables: Variables;
  /** For a hand-written unit: the drop-ins that preserve its other directives, by path. */
  readonly dropIns: ReadonlyMap<string, string>;
};

/**
 * Reads the current setup, whether generated or hand-written.
 *
 * @throws CliError `conflict` if taking the unit over would change its behaviour
 */
export function readSetup(shipped: string, options: readonly Option[], at: Places = places): Setup {
  const unit = textOf(at.unit);
  const stored = readVariables(textOf(at.settings) ?? "");
  if (unit === undefined || unit.startsWith(mark)) return { variables: stored, dropIns: new Map() };
  const own = linesOf(unit);
  const added = globSync(`${at.dropIns}/*.conf`)
    .sort()
    .map((path) => ({ path, lines: linesOf(textOf(path) ?? "") }));
  const all = [...own, ...added.flatMap(({ lines }) => lines)];
  const variables = { ...stored, ...startedWith(all, options, at.unit) };
  const usual = new Set([...linesOf(shipped), strayLink]);
  const unusual = own.filter(
    (line) => line.startsWith("[") || (/^\w/.test(line) && !usual.has(line)),
  );
  const files = added.filter(({ lines }) => lines.some(isSetting));
  if (unusual.some((line) => /^\w/.test(line) && !isSetting(line))) {
    files.push({ path: `${at.dropIns}/00-taken-over.conf`, lines: unusual });
  }
  const rest = (lines: readonly string[]) => lines.filter((line) => !isSetting(line)).join("\n");
  return {
    variables,
    dropIns: new Map(files.map(({ path, lines }) => [path, `${rest(lines)}\n`])),
  };
}

function linesOf(text: string): readonly string[] {
  const lines = text.trim().replaceAll("\\\n", " ").split("\n");
  return lines.map((line) => line.trim().replace(/^(\w+)\s*=\s*/, "$1="));
}

function isSetting(line: string): boolean {
  return /^(ExecStart|Environment|EnvironmentFile)=/.test(line);
}

/** Returns a directive's values. An empty assignment resets the list. */
function valuesOf(lines: readonly string[], key: string): readonly string[] {
  const values = lines.flatMap((line) =>
    line.startsWith(`${key}=`) ? line.slice(key.length + 1) : [],
  );
  return values.slice(values.lastIndexOf("") + 1);
}

function startedWith(
  lines: readonly string[],
  options: readonly Option[],
  path: string,
): Variables {
  const refuse = (what: string) =>
    new CliError(
      "conflict",
      `${path} cannot be taken over: ${what}. Change that, or remove the unit.`,
    );
  const user = valuesOf(lines, "User").at(-1) ?? "root";
  if (user !== "root" && user !== "0") throw refuse(`it runs as ${user}, not as root`);
  const words = wordsOf(valuesOf(lines, "ExecStart").at(-1) ?? "");
  if (!words[0]?.endsWith("skein") || words[1] !== "daemon") {
    throw refuse('its ExecStart does not begin with "skein daemon"');
  }
  const assigned = valuesOf(lines, "Environment").flatMap(wordsOf);
  const open = /[$%]\S*/.exec(words.join(" ")) ?? /%./.exec(assigned.join(" "));
  if (open !== null) throw refuse(`only systemd can expand ${open[0]}`);
  const daemon = new Command().exitOverride();
  for (const option of options) daemon.addOption(option);
  const { operands, unknown } = daemon.parseOptions(words.slice(2));
  const [stray] = [...unknown, ...operands];
  if (stray !== undefined) throw refuse(`${stray} is not a flag of the daemon`);
  const files = valuesOf(lines, "EnvironmentFile").map((file) => textOf(file.replace(/^-/, "")));
  return {
    ...Object.fromEntries(assigned.map((pair) => pair.split(/=(.*)/, 2))),
    ...readVariables(files.join("\n")),
    ...variablesOf(options, daemon.opts(), {}),
  };
}
