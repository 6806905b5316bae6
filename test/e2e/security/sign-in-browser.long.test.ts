// A person signs in through Chromium at two real providers, with the CLI as a process of its own.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import type { Page } from "playwright-core";
import t, { type Test } from "tap";
import { launchBrowser, whyNoBrowser } from "../../../scripts/dashboard/browser.ts";
import { skein } from "../../../scripts/run.ts";
import { createWorkstation } from "../../cli/session/workstation.ts";
import { account, startGlewlwyd, whyNoGlewlwyd } from "../../features/oidc/glewlwyd.ts";
import { startNode, toClaims } from "../../features/oidc/harness.ts";
import { clientId, findUrl, startProvider } from "../../features/oidc/provider.ts";

const timeout = 280_000;
t.setTimeout(2 * timeout);

/** Runs `skein login`, and lets `visit` use the provider's pages. */
async function signIn(t: Test, issuer: string, visit: (page: Page, url: URL) => Promise<void>) {
  const node = await startNode(t);
  await node.setRule("ops", { issuer, clientId, claims: toClaims({ groups: "ops" }) });
  const workstation = createWorkstation(t, node);
  const env = { PATH: process.env["PATH"], ...workstation.environment };
  const cli = spawn(skein, ["login", "prod", node.host, "--fingerprint", node.fingerprint], {
    env,
  });
  t.teardown(() => void cli.kill());
  const result = Promise.all([text(cli.stdout), once(cli, "exit")]);
  const prompt = Promise.withResolvers<string>();
  createInterface(cli.stderr)
    .on("line", (line) => (line.startsWith("To sign in") ? prompt.resolve(line) : t.comment(line)))
    .on("close", () => prompt.reject(new Error("The CLI has printed no URL.")));
  const url = findUrl(await prompt.promise);
  await using browser = await launchBrowser();
  const page = await browser.newPage({ locale: "en" });
  page.setDefaultTimeout(timeout / 3);
  await visit(page, url);
  await page.getByText("You can close this page").waitFor();
  const [stdout, exit] = await result;
  t.strictSame(exit, [0, null]);
  t.match(stdout, /^signed in to prod as \S+: role deploy/);
  t.has(await workstation.whoami(), { role: "deploy" });
  return workstation;
}

t.test("oidc-provider", { timeout, skip: whyNoBrowser }, async (t) => {
  const provider = await startProvider(t);
  const { age, whoami } = await signIn(t, provider.issuer, async (page, url) => {
    await page.goto(url.href);
    await page.getByRole("textbox").fill("ann");
    await page.getByRole("button").click();
  });
  age();
  t.has(await whoami(), { name: "ann@example.com" });
  t.equal(provider.refreshes, 1);
});

t.test("Glewlwyd", { timeout, skip: whyNoBrowser || whyNoGlewlwyd }, async (t) => {
  const { issuer, registerClient } = await startGlewlwyd(t);
  const { age, whoami } = await signIn(t, issuer, async (page, url) => {
    // Another test may hold the usual port.
    await registerClient(url.searchParams.get("redirect_uri") ?? "");
    await page.goto(url.href);
    await page.locator("#username").fill(account.username);
    await page.locator("#password").fill(account.password);
    await page.locator("#loginbut").click();
    await page.getByRole("button", { name: "Continue" }).click();
  });
  age();
  t.has(await whoami(), { role: "deploy" }, "a refresh without an ID token leaves the token valid");
  age({ renewAtMs: 0, expiresAtMs: 0 });
  await t.rejects(whoami(), { message: /no new ID token. To sign in again: skein login prod$/ });
});
