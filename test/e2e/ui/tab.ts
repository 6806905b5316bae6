import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";

/** A browser tab in its own context, which records the dashboard's errors. */
export class Tab implements AsyncDisposable {
  readonly page: Page;
  /** Script errors, CSP violations, and requests to other hosts. */
  readonly errors: string[] = [];

  private constructor(page: Page) {
    this.page = page;
  }

  static async open(browser: Browser, address: string): Promise<Tab> {
    // A daemon's certificate is signed by the cluster's own CA.
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    page.setDefaultTimeout(120_000);
    const tab = new Tab(page);
    page.on("pageerror", (error) => tab.errors.push(error.stack ?? error.message));
    page.on("console", (message) => {
      if (message.text().startsWith("refused:")) tab.errors.push(message.text());
    });
    page.on("request", (request) => {
      if (new URL(request.url()).host !== new URL(address).host) tab.errors.push(request.url());
    });
    await page.addInitScript(
      `addEventListener("securitypolicyviolation", (it) => console.log("refused:", it.violatedDirective, it.sample))`,
    );
    await load(page, address);
    return tab;
  }

  get dialog(): Locator {
    return this.page.getByRole("dialog");
  }

  /** Waits for the screen with this title. */
  async waitForScreen(name: string | RegExp): Promise<void> {
    await this.page.getByRole("heading", { level: 1, name, exact: true }).waitFor();
  }

  async press(...keys: readonly string[]): Promise<void> {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  /** Confirms the open dialog, and returns its text. */
  async confirm(label: string): Promise<string> {
    const button = this.dialog.getByRole("button", { name: label, exact: true, disabled: false });
    await button.waitFor();
    const text = String(await this.dialog.textContent());
    await button.click();
    await this.dialog.waitFor({ state: "detached" });
    return text;
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel("Token").fill(token);
    await this.press("Enter");
  }

  /** Runs all axe rules in light mode, and the colour rules in dark mode. */
  async axeViolations(): Promise<readonly string[]> {
    const { page } = this;
    if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
    const found: string[] = [];
    for (const [colorScheme, only] of [
      ["dark", { runOnly: ["color-contrast", "link-in-text-block"] }],
      ["light", {}],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      // Preloading would fetch the style sheet again, only for the orientation rule.
      const options = JSON.stringify({ ...only, preload: false, resultTypes: ["violations"] });
      const violations = await page.evaluate<axe.Result[]>(
        `axe.run(${options}).then((results) => results.violations)`,
      );
      for (const { id, nodes } of violations) {
        found.push(`${colorScheme} ${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`);
      }
    }
    return found;
  }

  /** Briefly inserts a copy of a row, and counts the restyled elements in the browser's trace. */
  async countRestyled(selector: string) {
    const { page } = this;
    const browser = page.context().browser() as Browser;
    await browser.startTracing(page, { categories: ["devtools.timeline", "blink.user_timing"] });
    const added = await page.evaluate<number>(`{
      const row = document.querySelector("${selector}");
      const copy = row.cloneNode(true);
      row.offsetTop;
      performance.mark("copied");
      row.before(copy);
      row.offsetTop;
      copy.remove();
      1 + copy.querySelectorAll("*").length;
    }`);
    type Traced = { name: string; pid: number; ts: number; args: { elementCount: number } };
    const all: Traced[] = JSON.parse(String(await browser.stopTracing())).traceEvents;
    const mark = all.find(({ name }) => name === "copied") as Traced;
    const [next] = all
      .filter(
        ({ name, pid, ts }) => name === "UpdateLayoutTree" && pid === mark.pid && ts > mark.ts,
      )
      .sort((a, b) => a.ts - b.ts);
    return { added, styled: next?.args.elementCount ?? 0 };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.context().close();
  }
}

/** Retries if Chromium drops a request because a new container changed the host's interfaces. */
async function load(page: Page, address: string): Promise<void> {
  let drops = 0;
  const isDrop = (text = "") => text.includes("ERR_NETWORK_CHANGED");
  page.on("requestfailed", (request) => {
    if (isDrop(request.failure()?.errorText)) drops += 1;
  });
  for (let attempts = 0; attempts < 3; attempts += 1) {
    const before = drops;
    if (attempts > 0) await page.goto("about:blank");
    await page.goto(address).catch((error: Error) => {
      if (!isDrop(error.message)) throw error;
      drops += 1;
    });
    if (drops === before) return;
  }
  throw new Error(`The host's addresses keep changing while ${address} loads.`);
}
