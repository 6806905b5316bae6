import { mkdir, mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { launchBrowser, navigateTo, startRelay, whyNoBrowser } from "./dashboard/browser.ts";
import { type Scene, scenes } from "./dashboard/scenes.ts";
import { Screenshotter } from "./dashboard/screenshotter.ts";
import { Shop } from "./dashboard/shop.ts";
import { captureSignInScene } from "./dashboard/sign-in-scene.ts";

/**
 * `npm run screenshots -- DIRECTORY`: captures the dashboard of five real daemons in healthy and
 * failing scenes, as `SCENE-VIEW-desktop|phone-light|dark.png`.
 */
const { values, positionals } = parseArgs({
  allowPositionals: true,
  strict: false,
  options: { only: { type: "string" }, views: { type: "string" } },
});
const names = [...scenes.map(({ name }) => name), "sign-in"];
const selectedScenes = typeof values.only === "string" ? values.only.split(",") : names;
const viewNames = [...new Set(scenes.flatMap(({ views }) => Object.keys(views)))];
const selectedViews = typeof values.views === "string" ? values.views.split(",") : undefined;
const [target] = positionals;
const isValid =
  positionals.length === 1 &&
  Object.keys(values).every((flag) => flag === "only" || flag === "views") &&
  selectedScenes.every((name) => names.includes(name)) &&
  (selectedViews ?? []).every((name) => viewNames.includes(name));
if (target === undefined || !isValid) {
  const flags = `[--only ${names.join(",")}] [--views ${viewNames.join(",")}]`;
  console.error(`usage: npm run screenshots -- DIRECTORY ${flags}`);
  process.exit(2);
}
if (whyNoBrowser) {
  console.error(`npm run screenshots ${whyNoBrowser}.`);
  process.exit(2);
}

const output = resolve(process.env["INIT_CWD"] ?? "", target);
const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
const { signal } = stop;

// Keeps the daemons from changing this host's firewall.
process.env["SKEIN_NAMES"] = "off";
await mkdir(output, { recursive: true });
await using directory = await mkdtempDisposable(join(tmpdir(), "skein-shots-"));
await using browser = await launchBrowser();
const played = scenes.filter(({ name }) => selectedScenes.includes(name));
if (played.length > 0) await play(played);
if (selectedScenes.includes("sign-in")) {
  const location = { directory: directory.path, address: "127.0.221.9" };
  await captureSignInScene(browser, location, join(output, "sign-in"));
}

async function play(all: readonly Scene[]): Promise<void> {
  await using shop = new Shop(directory.path, "127.0.221", signal);
  await shop.startNodes();
  await using relay = startRelay(shop.nodes[0].socketPath);
  await using page = await browser.newPage();
  const screenshotter = await Screenshotter.attach(page);
  await page.goto(await relay.address());
  for (const scene of all) {
    console.error(`${scene.name} …`);
    if (scene.name !== "empty") await shop.open();
    await scene.begin?.(shop);
    await capture(screenshotter, scene);
    await scene.end?.(shop);
  }
}

async function capture(screenshotter: Screenshotter, { name, views }: Scene): Promise<void> {
  const { page } = screenshotter;
  for (const [view, steps] of Object.entries(views)) {
    if (selectedViews?.includes(view) === false) continue;
    signal.throwIfAborted();
    const [address = "", ...keys] = steps.replace("NOW", new Date().toISOString()).split(" ");
    await navigateTo(page, `#/${address}`);
    for (const key of keys) await page.keyboard.press(key, { delay: 100 });
    // Logs and metrics stream continuously, so there is no final response to wait for.
    await sleep(700, undefined, { signal });
    await page.locator("body:not(:has([aria-busy=true]))").waitFor();
    await screenshotter.take(join(output, `${name}-${view}`));
    // Not with the mouse, which would then hover over a row of the next view.
    if (view === "shell")
      await page.evaluate(`document.querySelector(".shell .button + .button")?.click()`);
    else if (keys.length > 0) await page.keyboard.press("Escape");
  }
}
