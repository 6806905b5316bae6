import { globSync } from "node:fs";
import { Command, type Option } from "commander";
import { CliError } from "../session/cli-error.ts";
import { places } from "./places.ts";
import { textOf } from "./system.ts";
import { readVariables, type Variables, variablesOf, wordsOf } from "./variables.ts";

/** Of the unit that earlier packages had: that name on npm is somebody else's. */
const strayLink = "Documentation=https://www.npmjs.com/package/skein";
const mark = "# Written anew by each install. Add to it with: systemctl edit skein";

/** `shipped` is deploy/skein.service; `program` is where the command's link leads. */
export function unitText(shipped: string, dataDirectory: string, program: string): string {
  // npm deletes the link with a package of that name, whoever has made it.
  const relink = `ExecStartPre=-/bin/sh -c '[ -e ${places.command} ] || ln -sf ${program} ${places.command}'`;
  const quoted = JSON.stringify(dataDirectory.replaceAll("%", "%%"));
  return shipped
    .replace(/^#.*/, mark)
    .replace(/^(?=ExecStart=)/m, () => `${relink}\n`)
    .replace(/^RequiresMountsFor=.*/m, () => `RequiresMountsFor=${quoted}`);
}

type Places = Readonly<Record<"unit" | "dropIns" | "settings", string>>;

export type Setup = {
  /** What the daemon is started with today. */
  readonly variables: Variables;
  /** Of a unit that somebody wrote: the files that say all else of it from now on, by path. */
  readonly dropIns: ReadonlyMap<string, string>;
};

/**
 * How this machine is set up, by `skein install` or by hand.
 * @throws CliError `conflict` for a unit that would not do the same once it is taken over.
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

/** An empty one takes back those before it. */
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
  if (open !== null) throw refuse(`only systemd knows what ${open[0]} stands for`);
  const daemon = new Command().exitOverride();
  for (const option of options) daemon.addOption(option);
  const { operands, unknown } = daemon.parseOptions(words.slice(2));
  const [stray] = [...unknown, ...operands];
  if (stray !== undefined) throw refuse(`${stray} is no flag of the daemon`);
  const files = valuesOf(lines, "EnvironmentFile").map((file) => textOf(file.replace(/^-/, "")));
  return {
    ...Object.fromEntries(assigned.map((pair) => pair.split(/=(.*)/, 2))),
    ...readVariables(files.join("\n")),
    ...variablesOf(options, daemon.opts(), {}),
  };
}
