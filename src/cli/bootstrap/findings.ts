import { codeOf, messageOf, pluralize } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";

/** The subjects of each message, so that one that applies to several hosts is printed once. */
type Messages = Map<string, string[]>;

/** Collects the results of all checks, so that they are reported together. */
export class Findings {
  readonly #problems: Messages = new Map();
  readonly #warnings: Messages = new Map();

  refuse(subject: string, message: string): void {
    this.#problems.getOrInsert(message, []).push(subject);
  }

  warn(subject: string, message: string): void {
    this.#warnings.getOrInsert(message, []).push(subject);
  }

  /** Records a failure of `check` as a problem, and returns undefined for it. */
  async attempt<T>(subject: string, check: () => Promise<T>): Promise<T | undefined> {
    try {
      return await check();
    } catch (error) {
      if (codeOf(error) === "interrupted") throw error;
      this.refuse(subject, messageOf(error));
      return undefined;
    }
  }

  /** Prints the warnings. @throws CliError `failed` with all problems */
  report(note: (text: string) => void): void {
    for (const warning of formatMessages(this.#warnings)) note(`warning: ${warning}\n`);
    if (this.#problems.size === 0) return;
    const heading = `No host was changed. Fix ${pluralize(this.#problems.size, "problem")}, then repeat the command:`;
    throw new CliError("failed", [heading, ...formatMessages(this.#problems)].join("\n  "));
  }
}

function formatMessages(messages: Messages): readonly string[] {
  return [...messages].map(
    ([message, subjects]) => `${subjects.join(", ")}: ${message.replaceAll(/\n+/g, "\n    ")}`,
  );
}
