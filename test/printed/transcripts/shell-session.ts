import { stripVTControlCharacters } from "node:util";
import type { Outcome, RunOptions } from "../testbed.ts";

export type TypeOptions = Pick<RunOptions, "reply" | "isEndless"> & {
  /** The host that the prompt names. */
  readonly on?: string | undefined;
};

/** Runs a line in a new shell, always from the same folder. The output includes stderr. */
export type TypeLine = (line: string, options: TypeOptions) => Promise<Outcome>;

const changesState = /^(?:(?:export|unset|cd|umask) |\w+=(?:\$\(.*\)|"[^"]*"|'[^']*'|\S*)$)/m;
const changedNames = /(?<=^|^export (?:\S+ )*)\w+(?==)|(?<=^unset (?:\w+ )*)\w+/gm;
const stateMarker = "--- state of the shell ---";

/** Makes separate shells behave like one: variables, the folder, the umask and `$?` carry over. */
export class ShellSession {
  readonly #type: TypeLine;
  readonly #variableNames = new Set<string>();
  /** For each host, the script that restores its shell's state. */
  readonly #states = new Map<string | undefined, string>();
  #lastStatus = 0;

  constructor(type: TypeLine) {
    this.#type = type;
  }

  async type(line: string, options: TypeOptions = {}): Promise<Outcome> {
    if (line === "echo $?") return { status: 0, output: `${this.#lastStatus}\n` };
    const restore = this.#states.get(options.on) ?? "";
    const save = changesState.test(line) ? this.#scriptToSaveState(line) : "";
    const { status, output } = await this.#type(restore + line + save, options);
    const [printed = "", state] = output.split(`${stateMarker}\n`);
    if (state !== undefined) this.#states.set(options.on, state);
    this.#lastStatus = status;
    return { status, output: stripVTControlCharacters(printed).replaceAll("\r", "") };
  }

  #scriptToSaveState(line: string): string {
    for (const name of line.match(changedNames) ?? []) this.#variableNames.add(name);
    return `
      last_status=$?; echo '${stateMarker}'
      for saved_name in ${[...this.#variableNames].join(" ")}; do
        declare -p $saved_name 2>/dev/null || echo "unset $saved_name"
      done
      printf 'cd %q\\n' "$PWD"; umask -p; exit $last_status`;
  }
}
