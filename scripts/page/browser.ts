import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { type Browser, chromium, type Page } from "playwright-core";
import { skein } from "../run.ts";

const executablePath = "/usr/bin/chromium";

/** Why the page cannot be looked at here; false where it can. */
export const whyNoBrowser = !existsSync(executablePath) && "needs Debian's chromium";

const args = [
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.*",
  "--disable-gpu",
];

/** Debian's, which reaches loopback and nothing else. */
export function launchBrowser(): Promise<Browser> {
  // Else Playwright would end this process at a signal, before it has ended its daemons.
  const signals = { handleSIGINT: false, handleSIGTERM: false };
  return chromium.launch({ executablePath, args, ...signals });
}

/** As a person starts it: with the address on its command line. */
export function openInBrowser(address: string, profile: string) {
  const own = ["--headless", "--no-sandbox", "--no-first-run", "--window-size=1440,900"];
  const flags = [...args, ...own, `--user-data-dir=${profile}`, "--remote-debugging-port=0"];
  const child = spawn(executablePath, [...flags, address]);
  const closed = once(child, "close");
  const said = createInterface(child.stderr)[Symbol.asyncIterator]();
  const endpoint = async (): Promise<string> => {
    for await (const line of said) {
      const [url] = /ws:\S+/.exec(line) ?? [];
      if (url !== undefined) return url;
    }
    throw new Error("The browser has ended.");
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
  /** The next that it prints: each lets one browser in. */
  readonly address: () => Promise<string>;
};

/** `skein ui --web` against a daemon's socket. */
export function startRelay(socketPath: string, ...flags: readonly string[]): Relay {
  const child = spawn(skein, ["ui", "--web", "--host", socketPath, ...flags]);
  const closed = once(child, "close");
  const said = child.stderr.toArray();
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    address: async () => {
      const { value } = await lines.next();
      if (value === undefined) throw new Error(`The relay has ended: ${(await said).join("")}`);
      return value;
    },
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGINT");
      await closed;
    },
  };
}

export const settledView = "body:has(main:not(.connecting)):not(:has([aria-busy=true]))";

/** Goes to `#/…` within the page, and waits until all of that view has been answered. */
export async function visit(page: Page, address: string): Promise<void> {
  await page.evaluate(`(async () => {
    location.hash = ${JSON.stringify(address)};
    for (const _ of [1, 2]) await new Promise(requestAnimationFrame);
  })()`);
  await page.locator(settledView).waitFor();
}
