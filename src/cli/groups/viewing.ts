import type { Command } from "commander";
import { client } from "../client-command.ts";
import { texts } from "./arguments.ts";

const load = {
  ui: () => import("../commands/observe/ui.ts"),
  web: () => import("../commands/observe/ui-web.ts"),
};

/** The cluster as it changes. */
export function addViewing(program: Command): void {
  client(
    program
      .command("ui")
      .description("see it live: what needs you, and why")
      .argument("[PLACE...]", "where to begin: a view such as tasks, a service, or a machine")
      .option("--read-only", "offer no change and no shell")
      .option("--web", "as a page: print an address for a browser on this machine")
      .option("--port <PORT>", "of that address (default: any that is free)"),
    async (session, [place], options) =>
      options.web || options.port !== undefined
        ? (await load.web()).uiWeb(session, texts(place), options)
        : (await load.ui()).ui(session, texts(place), options),
  );
}
