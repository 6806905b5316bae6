import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export type Outcome = { readonly status: number; readonly output: string };

export type Typing = {
  readonly folder: string;
  /** The machine at whose terminal it is typed. */
  readonly on: string;
  /** What is typed once it asks. */
  readonly answer?: string | undefined;
  /** It goes on for ever: Ctrl-C is pressed once it has shown something. */
  readonly isEndless?: boolean | undefined;
};

/** A cluster of `n1`, `n2` and `n3`, and terminals. */
export interface Stage {
  /** Has the folders in which is typed, and one for the data of each machine. */
  readonly directory: string;
  /** `skein daemon` counts as done when its machine is a member, and goes on until it is stopped. */
  type(line: string, typing: Typing): Promise<Outcome>;
  /** Ends a machine's daemon. */
  stop(machine: string): Promise<void>;
}

/** Somebody who sets a stage up, from one folder. */
export class Operator {
  readonly stage: Stage;
  readonly #folder: string;

  constructor(stage: Stage, folder: string) {
    this.stage = stage;
    this.#folder = folder;
  }

  try(line: string, on = "n1"): Promise<Outcome> {
    return this.stage.type(line, { folder: this.#folder, on });
  }

  async must(line: string, on = "n1"): Promise<string> {
    const { status, output } = await this.try(line, on);
    if (status !== 0)
      throw new Error(`to set the stage, \`${line}\` ends with ${status}: ${output}`);
    return output.trim();
  }

  async json<T>(line: string, on = "n1"): Promise<T> {
    const output = await this.must(`${line} --json`, on);
    return JSON.parse(/^[[{](?:.*^)?[\]}]/ms.exec(output)?.[0] ?? output);
  }

  async until<T>(line: string, holds: (shown: T) => boolean, on = "n1"): Promise<T> {
    const patience = AbortSignal.timeout(60_000);
    for (let pauseMs = 40; ; pauseMs = Math.min(500, pauseMs * 1.5)) {
      const shown = await this.json<T>(line, on);
      if (holds(shown)) return shown;
      if (patience.aborted) throw new Error(`never ${holds}:\n${await this.must(line, on)}`);
      await sleep(pauseMs);
    }
  }

  async wipe(machine: string): Promise<void> {
    await this.stage.stop(machine);
    await rm(join(this.stage.directory, machine), { recursive: true, force: true, maxRetries: 5 });
  }

  async join(...machines: readonly string[]): Promise<void> {
    for (const machine of machines) {
      const { joinCommand } = await this.json<{ joinCommand: string }>("skein token create");
      await this.must(joinCommand, machine);
      await this.untilNode(machine, (status) => status === "ready");
    }
  }

  async untilNode(machine: string, holds: (status: string) => boolean): Promise<void> {
    await this.until<readonly { name: string; status: string }[]>("skein node ls", (nodes) =>
      nodes.some(({ name, status }) => name === machine && holds(status)),
    );
  }
}
