import { Argument, type Command } from "commander";
import { logLevels } from "../../lib/index.ts";
import { client } from "../client-command.ts";
import { collect, text } from "./arguments.ts";

const load = () => import("../commands/observe/debug.ts");

export function addDebugging(program: Command, version: string): void {
  const debug = program.command("debug").description("find faults in Skein itself").exitOverride();
  client(
    debug
      .command("bundle")
      .description("write one archive about all machines for a bug report, without secrets")
      .argument("[FILE]", "default: skein-debug-TIME.tar.gz; - for standard output"),
    async (session, [file]) => (await load()).bundle(session, { file: text(file), version }),
  );
  client(
    debug
      .command("log-level")
      .description("show or change how much daemons and their proxies log")
      .addArgument(
        new Argument("[LEVEL]", "usual: as each was started").choices([...logLevels, "usual"]),
      )
      .option("--node <NODE>", "only of this machine; may be given several times", collect)
      .option("--for <DURATION>", "go back to the usual level after this long, such as 15m"),
    async (session, [level], options) => (await load()).logLevel(session, text(level), options),
  );
}
