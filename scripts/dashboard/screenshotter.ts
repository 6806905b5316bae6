// Takes screenshots of the dashboard at desktop and phone size, in light and dark mode.

import { writeFile } from "node:fs/promises";
import type { CDPSession, Page } from "playwright-core";

/** A long view is cut off at `maxHeight`. */
const sizes = {
  desktop: { width: 1_440, height: 900, maxHeight: 1_200 },
  phone: { width: 390, height: 844, maxHeight: 2_200 },
};

export class Screenshotter {
  readonly page: Page;
  readonly #session: CDPSession;

  private constructor(page: Page, session: CDPSession) {
    this.page = page;
    this.#session = session;
  }

  static async attach(page: Page): Promise<Screenshotter> {
    page.setDefaultTimeout(120_000);
    page.on("pageerror", (error) => {
      console.error(error);
      process.exitCode = 1;
    });
    return new Screenshotter(page, await page.context().newCDPSession(page));
  }

  /** Writes `PATH-desktop|phone-light|dark.png`, and warns of horizontal overflow. */
  async take(path: string): Promise<void> {
    const { page } = this;
    const schemes: ("light" | "dark")[] = ["light", "dark"];
    for (const [form, { width, height, maxHeight }] of Object.entries(sizes)) {
      const content = await this.#resize(width, height);
      if (content.width > width) console.error(`${path}-${form} is ${content.width} wide`);
      if (content.height > height && !content.isCovered) {
        await this.#resize(width, Math.min(content.height, maxHeight));
      }
      for (const colorScheme of schemes) {
        await page.emulateMedia({ colorScheme });
        const { data } = await this.#session.send("Page.captureScreenshot", {
          optimizeForSpeed: true,
        });
        await writeFile(`${path}-${form}-${colorScheme}.png`, data, "base64");
      }
      // The next size starts with the current color scheme, which saves a switch.
      schemes.reverse();
    }
  }

  async #resize(width: number, height: number) {
    await this.page.setViewportSize({ width, height });
    return await this.page.evaluate<{ width: number; height: number; isCovered: boolean }>(
      `new Promise(requestAnimationFrame).then(() => ({
        width: document.documentElement.scrollWidth,
        height: document.documentElement.scrollHeight,
        isCovered: document.querySelector("dialog, .shell") !== null,
      }))`,
    );
  }
}
