import type { Command } from "commander";
import { client } from "../client-command.ts";
import { texts } from "./arguments.ts";

const load = {
  ui: () => import("../commands/observe/ui.ts"),
  web: () => import("../commands/observe/ui-web.ts"),
};

/** Declares `skein ui`, for the terminal UI and the dashboard. */
export function addViewing(program: Command): void {
  client(
    program
      .command("ui")
      .description("open the terminal UI, or the dashboard with --web")
      .argument("[SCREEN...]", "where to start: a screen such as tasks, a service, or a node")
      .option("--read-only", "disable changes and shells")
      .option("--web", "serve the dashboard and print its URL for a local browser")
      .option("--port <PORT>", "the dashboard's port (default: any free port)"),
    async (session, [place], options) =>
      options.web || options.port !== undefined
        ? (await load.web()).uiWeb(session, texts(place), options)
        : (await load.ui()).ui(session, texts(place), options),
  );
}
