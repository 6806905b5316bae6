import type { Command } from "commander";
import { client } from "../client-command.ts";
import { collect, yes } from "./arguments.ts";

export function addUpgrade(program: Command): void {
  client(
    program
      .command("upgrade")
      .description("bring all machines to another version of Skein, one by one")
      .argument("[PACKAGE]", "a tarball, or what `npm pack` takes: a folder, a git URL")
      .option("--rollback", "take the last upgrade back")
      .option("--dry-run", "show what would be done, in its order")
      .option(...yes)
      .option("--watch <DURATION>", "how long each machine has to stay well, at most 1h", "10s")
      .option(
        "--node-package <FILE>",
        "the tarball of the Node that it pins (default: from npm, if needed)",
        collect,
      )
      .option("--ssh", "enter machines whose daemons are too old to receive a package")
      .option(
        "-e, --rsh <COMMAND>",
        "the same with this in the place of `ssh`; may hold {host} or {name}",
      ),
    async (session, [source], options) =>
      (await import("../commands/cluster/upgrade.ts")).upgrade(
        session,
        source as string | undefined,
        options,
      ),
  );
}
