import { Argument, type Command } from "commander";
import { logLevels } from "../../lib/index.ts";
import { clientAction } from "../command-action.ts";
import { collect, optionalString } from "./arguments.ts";

const load = () => import("../commands/observe/debug.ts");

/** Declares `skein debug bundle` and `skein debug log-level`. */
export function addDebugCommands(program: Command, version: string): void {
  const debug = program.command("debug").description("debug Skein itself").exitOverride();
  clientAction(
    debug
      .command("bundle")
      .description("collect diagnostics from all nodes for a bug report, without secrets")
      .argument("[FILE]", "default: skein-debug-TIME.tar.gz; - for standard output"),
    async (session, [file]) =>
      (await load()).bundle(session, { file: optionalString(file), version }),
  );
  clientAction(
    debug
      .command("log-level")
      .description("show or change the log level of daemons and proxies")
      .addArgument(
        new Argument("[LEVEL]", "usual: the level that each was started with").choices([
          ...logLevels,
          "usual",
        ]),
      )
      .option("--node <NODE>", "only this node; repeatable", collect)
      .option("--for <DURATION>", "revert to the usual level after this long, such as 15m"),
    async (session, [level], options) =>
      (await load()).logLevel(session, optionalString(level), options),
  );
}
