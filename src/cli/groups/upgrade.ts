import { type Command, Option } from "commander";
import { clientAction } from "../command-action.ts";
import { collect, yesFlag } from "./arguments.ts";

/** Declares `skein upgrade`. */
export function addUpgradeCommand(program: Command): void {
  clientAction(
    program
      .command("upgrade")
      .description("upgrade Skein on all nodes, one at a time")
      .argument("[PACKAGE]", "a tarball, or what `npm pack` takes: a folder, a git URL")
      .option("--rollback", "roll back the last upgrade")
      .option("--dry-run", "only show the upgrade plan")
      .option(...yesFlag)
      .option("--watch <DURATION>", "how long each node must stay healthy, at most 1h", "10s")
      .option(
        "--node-package <FILE>",
        "the tarball of the Node that it pins (default: from npm, if needed)",
        collect,
      )
      // Accepted without effect: every daemon receives the package through the cluster.
      .addOption(new Option("--ssh").hideHelp())
      .addOption(new Option("-e, --rsh <COMMAND>").hideHelp()),
    async (session, [source], options) =>
      (await import("../commands/cluster/upgrade.ts")).upgrade(
        session,
        source as string | undefined,
        options,
      ),
  );
}
