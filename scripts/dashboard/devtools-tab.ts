import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openInBrowser, settledView } from "./browser.ts";

type DevToolsResponse = {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: unknown;
};
type Evaluated = {
  readonly result: { readonly value: unknown };
  readonly exceptionDetails?: object;
};

/**
 * A browser tab driven directly over the DevTools protocol, for benchmarks. Playwright makes the
 * main thread report every chunk of every response, which adds almost a millisecond per update.
 */
export class DevToolsTab implements AsyncDisposable {
  readonly #socket: WebSocket;
  readonly #resources = new AsyncDisposableStack();
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>();
  #sent = 0;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      const { id = 0, result, error } = JSON.parse(data) as DevToolsResponse;
      if (error === undefined) this.#pending.get(id)?.resolve(result);
      else this.#pending.get(id)?.reject(new Error(JSON.stringify(error)));
      this.#pending.delete(id);
    });
    socket.addEventListener("close", () => {
      for (const { reject } of this.#pending.values()) reject(new Error("The browser has exited."));
    });
  }

  /** Opens the address in a new browser. */
  static async open(address: string, size: object): Promise<DevToolsTab> {
    await using resources = new AsyncDisposableStack();
    const profile = resources.use(await mkdtempDisposable(join(tmpdir(), "skein-profile-")));
    const { host } = new URL(
      await resources.use(openInBrowser("about:blank", profile.path)).endpoint(),
    );
    const created = await fetch(`http://${host}/json/new`, { method: "PUT" });
    const { webSocketDebuggerUrl } = (await created.json()) as { webSocketDebuggerUrl: string };
    const socket = new WebSocket(webSocketDebuggerUrl);
    await once(socket, "open");
    const tab = new DevToolsTab(socket);
    const screen = { ...size, deviceScaleFactor: 1, mobile: false };
    await tab.send("Emulation.setDeviceMetricsOverride", screen);
    await tab.send("Page.navigate", { url: address });
    await tab.#until(settledView);
    tab.#resources.use(resources.move());
    return tab;
  }

  /** Calls a DevTools protocol method. */
  async send<Result>(method: string, params: object = {}): Promise<Result> {
    if (this.#socket.readyState !== WebSocket.OPEN) throw new Error("The browser has exited.");
    const response = Promise.withResolvers<unknown>();
    this.#sent += 1;
    this.#pending.set(this.#sent, response);
    this.#socket.send(JSON.stringify({ id: this.#sent, method, params }));
    return (await response.promise) as Result;
  }

  async evaluate(expression: string): Promise<unknown> {
    const params = { expression, awaitPromise: true, returnByValue: true };
    const { result, exceptionDetails } = await this.send<Evaluated>("Runtime.evaluate", params);
    if (exceptionDetails !== undefined) throw new Error(JSON.stringify(exceptionDetails));
    return result.value;
  }

  /** Navigates to `#/…` in the dashboard, and waits until the view has loaded. */
  async navigate(address: string): Promise<void> {
    await this.evaluate(`location.hash = ${JSON.stringify(address)}`);
    await this.#until(settledView);
  }

  async #until(selector: string): Promise<void> {
    await this.evaluate(`(async () => {
      for (let frames = 0; frames < 2 || !document.querySelector("${selector}"); frames += 1) {
        if (frames > 3600) throw new Error("The view did not load.");
        await new Promise(requestAnimationFrame);
      }
    })()`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resources.disposeAsync();
  }
}
