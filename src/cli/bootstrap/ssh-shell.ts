// Runs shell scripts on a host through the system's `ssh`.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { pipeline, Readable } from "node:stream";
import { type SshTarget, sshArguments } from "../../api/client/io/ssh-transport.ts";
import { codeOf } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

export type RunOptions = {
  /** The script's standard input. */
  readonly input?: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
  /** Called with all output so far. */
  readonly onOutput?: (output: string) => void;
};

/** Precedes the script, and its output. Earlier output is a banner, or comes from the login shell. */
const marker = "skein-script";
/**
 * Reads a script from one line of input, so that no command line shows its secrets. The login shell
 * parses only this text, which means the same in sh, csh and fish.
 */
const loader = `sh -c 'while read -r tag text; do [ "$tag" = ${marker} ] && break; done; eval "$(echo "$text" | base64 -d)"'`;
const prologue = `echo ${marker}; echo ${marker} >&2
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"
cd /
set -e`;
/** The exit code of ssh for its own errors. */
const sshFailed = 255;
const maxOutputLength = 2 ** 20;
const closeTimeoutMs = 5_000;

/** All scripts share one login, which may have needed a password or be rate-limited. */
export class SshShell implements AsyncDisposable {
  readonly target: SshTarget;
  readonly #session: Pick<Session, "environment" | "signal">;
  /** Not in TMPDIR, which can be too long for a socket path. */
  readonly #controlDirectory = mkdtempDisposableSync("/tmp/skein-ssh-");
  #sudo = { command: "", input: "" };

  constructor(target: SshTarget, session: Pick<Session, "environment" | "signal">) {
    this.target = target;
    this.#session = session;
  }

  /** Runs all later scripts with sudo. @throws CliError with sudo's message if it refuses */
  async useSudo(password?: string): Promise<void> {
    const sudo =
      password === undefined
        ? { command: "sudo -H -k -n", input: "" }
        : { command: "sudo -H -k -S -p ''", input: `${password}\n` };
    // Nothing follows the password, or sudo would count each line as another failed attempt.
    await this.run(`${sudo.command} sh -c :`, { input: [Buffer.from(sudo.input)] });
    this.#sudo = sudo;
  }

  /** Returns the script's output. @throws CliError with its error output if a command fails */
  async run(script: string, { input = [], onOutput }: RunOptions = {}): Promise<string> {
    const { environment: env, signal } = this.#session;
    signal.throwIfAborted();
    const encoded = Buffer.from(`${prologue}\n${script}`).toString("base64");
    const header = `${this.#sudo.input}${marker} ${encoded}\n`;
    const child = spawn("ssh", [...this.#arguments(), `${this.#sudo.command} ${loader}`], {
      env,
      signal,
    });
    let stdout = "";
    let stderr = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      stdout = (stdout + text).slice(-maxOutputLength);
      if (stdout.includes(marker)) onOutput?.(afterMarker(stdout));
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      stderr = (stderr + text).slice(-maxOutputLength);
    });
    child.stdin.write(header);
    // If the script exits before reading its input, its exit code reports the error.
    pipeline(Readable.from(input, { highWaterMark: 1 }), child.stdin, () => undefined);
    const [status] = await once(child, "close").catch((error: unknown) => {
      // The shared connection holds these pipes for as long as the script runs.
      for (const stream of child.stdio) stream?.destroy();
      if (codeOf(error) !== "ENOENT") throw error;
      throw new CliError("usage", "The SSH client is not installed here. Install OpenSSH.");
    });
    if (status === 0 && stdout.includes(marker)) return afterMarker(stdout);
    const reason =
      afterMarker(stderr) || afterMarker(stdout) || `The SSH client exited with status ${status}.`;
    throw new CliError(status === sshFailed ? "unreachable" : "failed", reason);
  }

  #arguments(): readonly string[] {
    const options = [
      "ControlMaster=auto",
      `ControlPath=${this.#controlDirectory.path}/socket`,
      "ControlPersist=120",
    ];
    return [...options.flatMap((option) => ["-o", option]), ...sshArguments(this.target)];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const options = { env: this.#session.environment, timeout: closeTimeoutMs };
    // This fails if there is no connection to close.
    await new Promise((resolve) =>
      execFile("ssh", ["-O", "exit", ...this.#arguments()], options, resolve),
    );
    this.#controlDirectory.remove();
  }
}

function afterMarker(output: string): string {
  return (output.split(`${marker}\n`).at(-1) ?? "").replaceAll("\r", "").trim();
}
