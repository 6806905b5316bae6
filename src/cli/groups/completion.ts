// Declares `skein completion` and the hidden `__complete` that its scripts call.

import { Argument, type Command } from "commander";
import { escapeControls } from "../../lib/escape-controls.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { makeSession } from "../project/process-session.ts";

/** Short, because the shell blocks while it waits for candidates. */
const timeoutMs = 1_000;

export function addCompletionCommands(program: Command): void {
  program
    .command("completion")
    .description("print a shell completion script")
    .addArgument(new Argument("<SHELL>", "the shell").choices(["bash", "zsh", "fish"]))
    .addHelpText(
      "after",
      `
In ~/.bashrc                    eval "$(skein completion bash)"
In ~/.zshrc, after compinit     source <(skein completion zsh)
In ~/.config/fish/config.fish   skein completion fish | source`,
    )
    .action(async (shell: "bash" | "zsh" | "fish") => {
      const { completionScripts } = await import("../completion/scripts.ts");
      process.stdout.write(completionScripts[shell]);
    });
  program
    .command("__complete", { hidden: true })
    .argument("[WORD...]")
    .action(async (words: readonly string[]) => {
      const { complete } = await import("../completion/complete.ts");
      const { selectContext, connect } = await import("../session/connection.ts");
      const lines = await complete(program, words, (options) => {
        const context = selectContext(options, process.env);
        const client = () => connect(options, process.env, context);
        return makeSession(options, client, timeoutSignal(timeoutMs), context);
      });
      process.stdout.write(lines.map((line) => `${escapeControls(line)}\n`).join(""));
    });
}
