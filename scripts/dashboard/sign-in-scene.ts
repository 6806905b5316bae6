import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { testImage, whyNoDocker } from "../../test/agent/runtime/docker-fixture.ts";
import { DemoNode } from "../demo/cluster.ts";
import { navigateTo, startRelay } from "./browser.ts";
import { Screenshotter } from "./screenshotter.ts";

/**
 * Captures the screens that the shop's scenes lack: sign-in, which does not depend on the cluster,
 * and an open shell, which needs a container. File names start with `path`.
 */
export async function captureSignInScene(
  browser: Browser,
  location: { readonly directory: string; readonly address: string },
  path: string,
): Promise<void> {
  const whyNot = await whyNoDocker();
  if (whyNot !== undefined) throw new Error(`Cannot capture the sign-in scene: ${whyNot}`);
  await using stack = new AsyncDisposableStack();
  const node = new DemoNode({
    ...location,
    name: "lab",
    runtime: "docker",
    flags: ["--timing=wan"],
  });
  stack.defer(() => node.remove());
  await node.start(undefined);
  await node.skein("cluster-name", "lab");
  const file = join(location.directory, "lab.yaml");
  const toolbox = { image: testImage, command: ["sleep", "3600"], init: true };
  writeFileSync(file, JSON.stringify({ name: "ops", services: { toolbox } }));
  stack.defer(async () => void (await node.skein("down", "-n", "ops")));
  const { status, stderr } = await node.skein("up", "-f", file);
  if (status !== 0) throw new Error(stderr);

  const page = stack.use(await browser.newPage({ ignoreHTTPSErrors: true }));
  const screenshotter = await Screenshotter.attach(page);
  const take = async (name: string, text: string) => {
    await page.getByText(text).first().waitFor();
    await screenshotter.take(`${path}-${name}`);
  };
  await page.goto(`https://${node.address}:7946/`);
  await take("sign-in", "Sign in to Skein");
  await page.keyboard.type("skein1\n");
  await take("sign-in-refused", "The token is incomplete");

  const address = await stack.use(startRelay(node.socketPath)).address();
  await page.goto(new URL(address).origin);
  await take("sign-in-relay", "Open the newest");
  await page.goto(address);
  await page.getByText("live from lab").waitFor();
  await navigateTo(page, "#/task/ops/toolbox?name=toolbox.1");
  await page.keyboard.press("s");
  await page.locator(".xterm-rows").getByText("#").first().waitFor();
  await page.keyboard.insertText("ps; ls /");
  await page.keyboard.press("Enter");
  await take("shell", "PID");
}
