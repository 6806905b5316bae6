import { rm } from "node:fs/promises";
import { join } from "node:path";
import { untilValue } from "../until.ts";

export type Outcome = { readonly status: number; readonly output: string };

export type RunOptions = {
  readonly folder: string;
  /** The node to run the command on. */
  readonly on: string;
  /** The reply to a prompt. */
  readonly reply?: string | undefined;
  /** The command never exits, so send Ctrl-C after its first output. */
  readonly isEndless?: boolean | undefined;
};

/** A cluster of `n1`, `n2` and `n3` that runs command lines. */
export interface Testbed {
  /** Contains the working folders and each node's data directory. */
  readonly directory: string;
  addressOf(node: string): string;
  /** `skein daemon` resolves once its node is a member, and keeps running until stopped. */
  type(line: string, options: RunOptions): Promise<Outcome>;
  /** Stops a node's daemon. */
  stop(node: string): Promise<void>;
}

/** Runs the setup commands of a testbed from one folder. */
export class Operator {
  readonly testbed: Testbed;
  readonly #folder: string;

  constructor(testbed: Testbed, folder: string) {
    this.testbed = testbed;
    this.#folder = folder;
  }

  try(line: string, on = "n1"): Promise<Outcome> {
    return this.testbed.type(line, { folder: this.#folder, on });
  }

  async must(line: string, on = "n1"): Promise<string> {
    const { status, output } = await this.try(line, on);
    if (status !== 0) throw new Error(`setup command \`${line}\` exited with ${status}: ${output}`);
    return output.trim();
  }

  async json<T>(line: string, on = "n1"): Promise<T> {
    const output = await this.must(`${line} --json`, on);
    return JSON.parse(/^[[{](?:.*^)?[\]}]/ms.exec(output)?.[0] ?? output);
  }

  async until<T>(line: string, predicate: (shown: T) => boolean, on = "n1"): Promise<T> {
    const what = `\`${line}\` on ${on} to satisfy ${predicate}`;
    return await untilValue(what, () => this.json<T>(line, on), predicate, { timeoutMs: 60_000 });
  }

  async wipe(node: string): Promise<void> {
    await this.testbed.stop(node);
    await rm(join(this.testbed.directory, node), { recursive: true, force: true, maxRetries: 5 });
  }

  async join(...nodes: readonly string[]): Promise<void> {
    for (const node of nodes) {
      const { joinCommand } = await this.json<{ joinCommand: string }>("skein token create");
      await this.must(joinCommand, node);
      await this.untilNode(node, (status) => status === "ready");
    }
  }

  async untilNode(node: string, predicate: (status: string) => boolean): Promise<void> {
    await this.until<readonly { name: string; status: string }[]>("skein node ls", (nodes) =>
      nodes.some(({ name, status }) => name === node && predicate(status)),
    );
  }
}
