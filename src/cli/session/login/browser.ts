// Finds and starts the browser of the person at this host.

import { spawn } from "node:child_process";
import { findProgram } from "../../../lib/io/find-program.ts";

export type Browser = { readonly program: string; readonly args: readonly string[] };

/** `BROWSER` is a program, with or without arguments. Otherwise the desktop's default is used. */
export function findBrowser(
  environment: NodeJS.ProcessEnv,
  platform = process.platform,
): Browser | undefined {
  const command = environment["BROWSER"]?.trim() || findDesktopOpener(environment, platform);
  if (command === undefined) return undefined;
  const find = (name: string) => findProgram(name, environment["PATH"] ?? "");
  const wholePath = find(command);
  if (wholePath !== undefined) return { program: wholePath, args: [] };
  const [name = "", ...args] = command.split(/\s+/);
  const program = find(name);
  return program === undefined ? undefined : { program, args };
}

function findDesktopOpener(environment: NodeJS.ProcessEnv, platform: string): string | undefined {
  if (platform === "darwin") return environment["SSH_CONNECTION"] ? undefined : "open";
  return environment["DISPLAY"] || environment["WAYLAND_DISPLAY"] ? "xdg-open" : undefined;
}

/** The browser outlives the command. A failure is ignored, since the URL is printed too. */
export function openBrowser({ program, args }: Browser, url: URL, env: NodeJS.ProcessEnv): void {
  spawn(program, [...args, url.href], { env, stdio: "ignore", detached: true })
    .on("error", () => undefined)
    .unref();
}
