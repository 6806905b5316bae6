import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { untilValue } from "../../until.ts";

export const whyNoTmux = existsSync("/usr/bin/tmux") ? false : "needs Debian's tmux";

const timeoutMs = 90_000;

/** An 80 by 24 terminal with a shell, in its own tmux server. */
export class Tmux implements AsyncDisposable {
  readonly #socket: string;

  private constructor(directory: string) {
    this.#socket = join(directory, "tmux.sock");
  }

  /** Uses a shell that does not reset the terminal after a program. */
  static async start(directory: string, host: string): Promise<Tmux> {
    const tmux = new Tmux(directory);
    const environment = [`SKEIN_HOST=${host}`, `PATH=${dirname(skein)}:${process.env["PATH"]}`];
    await tmux.#run(
      ...["new-session", "-d", "-c", directory, "env", "-u", "LC_ALL", "-u", "NO_COLOR"],
      ...[...environment, "LC_CTYPE=C.UTF-8", "PS1=ready> ", "/bin/sh"],
      ...[";", "set", "status", "off"],
    );
    await tmux.resize(80, 24);
    await tmux.shows("ready>");
    return tmux;
  }

  /** Takes tmux key names such as `Enter` or `C-d`. Other words are typed literally. */
  async press(...keys: readonly string[]): Promise<void> {
    await this.#run("send-keys", ...keys);
  }

  async resize(columns: number, rows: number): Promise<void> {
    await this.#run("resize-window", "-x", String(columns), "-y", String(rows));
  }

  /** Waits until the screen matches, and returns it. A string may span lines. */
  async shows(expected: RegExp | string): Promise<string> {
    const normalize = (text: string) => text.replace(/\s+/g, " ");
    return await this.until(`the screen shows ${expected}`, (screen) =>
      typeof expected === "string"
        ? normalize(screen).includes(normalize(expected))
        : expected.test(screen),
    );
  }

  async until(what: string, test: (screen: string) => boolean | Promise<boolean>): Promise<string> {
    const readScreen = () => this.#run("capture-pane", "-p");
    return await untilValue(what, readScreen, test, { timeoutMs, pollMs: 50 });
  }

  /** Returns every terminal setting that a program may have changed. */
  async modes(): Promise<string> {
    const flags =
      "other #{alternate_on} cursor #{cursor_flag} wrap #{wrap_flag} mouse #{mouse_any_flag}";
    const [device = "", modes] = (
      await this.#run("display", "-p", `#{pane_tty}|${flags} title #{pane_title}`)
    ).split("|");
    return `${modes}${(await capture("stty", ["-g", "-F", device])).stdout}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#run("kill-server");
  }

  async #run(...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await capture("tmux", [
      "-u",
      "-f",
      "/dev/null",
      "-S",
      this.#socket,
      ...args,
    ]);
    if (status !== 0) throw new Error(`tmux ${args.join(" ")}: ${stderr}`);
    return stdout;
  }
}
