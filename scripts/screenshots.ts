import { mkdir, mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Page } from "playwright-core";
import { launchBrowser, startRelay, visit, whyNoBrowser } from "./page/browser.ts";
import { type Scene, scenes } from "./page/scenes.ts";
import { Shop } from "./page/shop.ts";

/**
 * `npm run screenshots -- DIRECTORY`: the page of five real daemons while things go well and
 * wrong, as `SCENE-VIEW-desktop|phone-light|dark.png`.
 */
const { values, positionals } = parseArgs({
  allowPositionals: true,
  strict: false,
  options: { only: { type: "string" } },
});
const names = scenes.map(({ name }) => name);
const wanted = typeof values.only === "string" ? values.only.split(",") : names;
const [target] = positionals;
const isUsable = wanted.every((name) => names.includes(name)) && positionals.length === 1;
if (target === undefined || !isUsable || Object.keys(values).some((flag) => flag !== "only")) {
  console.error(`usage: npm run screenshots -- DIRECTORY [--only ${names.join(",")}]`);
  process.exit(2);
}
if (whyNoBrowser) {
  console.error(`npm run screenshots ${whyNoBrowser}.`);
  process.exit(2);
}

const sizes = { desktop: { width: 1_440, height: 900 }, phone: { width: 390, height: 844 } };
/** Of a long view, so many screens are shown. */
const mostScreens = 3;

const output = resolve(process.env["INIT_CWD"] ?? "", target);
const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
const { signal } = stop;

await mkdir(output, { recursive: true });
await using directory = await mkdtempDisposable(join(tmpdir(), "skein-shots-"));
await using shop = new Shop(directory.path, "127.0.221", signal);
await shop.startMachines();
await using relay = startRelay(shop.nodes[0].socketPath);
await using browser = await launchBrowser();
const page = await browser.newPage({ viewport: sizes.desktop });
page.setDefaultTimeout(120_000);
page.on("pageerror", (error) => {
  console.error(error);
  process.exitCode = 1;
});
await page.goto(await relay.address());
for (const scene of scenes.filter(({ name }) => wanted.includes(name))) {
  console.error(`${scene.name} …`);
  if (scene.name !== "empty") await shop.open();
  await scene.begin?.(shop);
  await shoot(page, scene);
  await scene.end?.(shop);
}

async function shoot(page: Page, { name, views }: Scene): Promise<void> {
  for (const [view, steps] of Object.entries(views)) {
    signal.throwIfAborted();
    const [address = "", ...keys] = steps.split(" ");
    await visit(page, `#/${address}`);
    for (const key of keys) await page.keyboard.press(key, { delay: 150 });
    // Logs and figures have no last answer to wait for.
    await sleep(1_000, undefined, { signal });
    await page.locator("body:not(:has([aria-busy=true]))").waitFor();
    for (const [form, size] of Object.entries(sizes)) {
      await page.setViewportSize(size);
      const whole = await page.evaluate<number>("document.documentElement.scrollHeight");
      const height = keys.length > 0 ? size.height : Math.min(whole, mostScreens * size.height);
      await page.setViewportSize({ ...size, height });
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: join(output, `${name}-${view}-${form}-${colorScheme}.png`) });
      }
    }
    await page.setViewportSize(sizes.desktop);
    if (keys.length > 0) await page.keyboard.press("Escape");
  }
}
