// Launches Chromium and `skein ui --web`, for dashboard tests and screenshots.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { type Browser, chromium, type Page } from "playwright-core";
import { skein } from "../run.ts";

const executablePath = "/usr/bin/chromium";

/** Why browser tests cannot run here, or false if they can. */
export const whyNoBrowser = !existsSync(executablePath) && "needs Debian's chromium";

const args = [
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.*",
  "--disable-gpu",
];

/** Launches Debian's Chromium, restricted to loopback. */
export function launchBrowser(): Promise<Browser> {
  // Otherwise Playwright would exit on a signal before this process has stopped its daemons.
  const signals = { handleSIGINT: false, handleSIGTERM: false };
  return chromium.launch({ executablePath, args, ...signals });
}

/** Starts the browser as a user would, with the address on its command line. */
export function openInBrowser(address: string, profile: string) {
  const own = ["--headless", "--no-sandbox", "--no-first-run", "--window-size=1440,900"];
  const flags = [...args, ...own, `--user-data-dir=${profile}`, "--remote-debugging-port=0"];
  const child = spawn(executablePath, [...flags, address]);
  const closed = once(child, "close");
  const stderr = createInterface(child.stderr)[Symbol.asyncIterator]();
  const endpoint = async (): Promise<string> => {
    for await (const line of stderr) {
      const [url] = /ws:\S+/.exec(line) ?? [];
      if (url !== undefined) return url;
    }
    throw new Error("The browser has exited.");
  };
  return {
    endpoint,
    connect: async (): Promise<Browser> => await chromium.connectOverCDP(await endpoint()),
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGTERM");
      await closed;
    },
  };
}

export type Relay = AsyncDisposable & {
  /** Returns the next sign-in URL that it prints. Each is valid for one browser. */
  readonly address: () => Promise<string>;
};

/** Runs `skein ui --web` against a daemon's socket. */
export function startRelay(socketPath: string, ...flags: readonly string[]): Relay {
  const child = spawn(skein, ["ui", "--web", "--host", socketPath, ...flags]);
  const closed = once(child, "close");
  const stderr = child.stderr.toArray();
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    address: async () => {
      const { value } = await lines.next();
      if (value === undefined) throw new Error(`The relay has exited: ${(await stderr).join("")}`);
      return value;
    },
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGINT");
      await closed;
    },
  };
}

export const settledView = "body:has(main:not(.connecting)):not(:has([aria-busy=true]))";

/** Navigates to `#/…` in the dashboard, and waits until the view has loaded. */
export async function navigateTo(page: Page, address: string): Promise<void> {
  await page.evaluate(`(async () => {
    location.hash = ${JSON.stringify(address)};
    for (const _ of [1, 2]) await new Promise(requestAnimationFrame);
  })()`);
  await page.locator(settledView).waitFor();
}
