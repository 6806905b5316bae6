import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { stringList } from "./arguments.ts";

const load = {
  ui: () => import("../commands/observe/ui.ts"),
  web: () => import("../commands/observe/ui-web.ts"),
};

/** Declares `skein ui`, for the terminal UI and the dashboard. */
export function addUiCommand(program: Command): void {
  clientAction(
    program
      .command("ui")
      .description("open the terminal UI, or the dashboard with --web")
      .argument("[SCREEN...]", "where to start: a screen such as tasks, a service, or a node")
      .option("--read-only", "disable changes and shells")
      .option("--web", "serve the dashboard and print its URL for a local browser")
      .option("--port <PORT>", "the dashboard's port (default: any free port)"),
    async (session, [screen], options) =>
      options.web || options.port !== undefined
        ? (await load.web()).uiWeb(session, stringList(screen), options)
        : (await load.ui()).ui(session, stringList(screen), options),
  );
}
