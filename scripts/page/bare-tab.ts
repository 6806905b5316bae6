import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openInBrowser, settledView } from "./browser.ts";

type Answer = { readonly id?: number; readonly result?: unknown; readonly error?: unknown };
type Evaluated = {
  readonly result: { readonly value: unknown };
  readonly exceptionDetails?: object;
};

/**
 * A browser tab driven directly over the DevTools protocol, for benchmarks. Playwright makes the
 * main thread report every chunk of every response, which adds almost a millisecond per update.
 */
export class BareTab implements AsyncDisposable {
  readonly #socket: WebSocket;
  readonly #held = new AsyncDisposableStack();
  readonly #open = new Map<number, PromiseWithResolvers<unknown>>();
  #sent = 0;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => {
      const { id = 0, result, error } = JSON.parse(data) as Answer;
      if (error === undefined) this.#open.get(id)?.resolve(result);
      else this.#open.get(id)?.reject(new Error(JSON.stringify(error)));
      this.#open.delete(id);
    });
    socket.addEventListener("close", () => {
      for (const { reject } of this.#open.values()) reject(new Error("The browser has exited."));
    });
  }

  /** Opens the address in a new browser. */
  static async open(address: string, size: object): Promise<BareTab> {
    await using held = new AsyncDisposableStack();
    const profile = held.use(await mkdtempDisposable(join(tmpdir(), "skein-profile-")));
    const { host } = new URL(await held.use(openInBrowser("about:blank", profile.path)).endpoint());
    const made = await fetch(`http://${host}/json/new`, { method: "PUT" });
    const { webSocketDebuggerUrl } = (await made.json()) as { webSocketDebuggerUrl: string };
    const socket = new WebSocket(webSocketDebuggerUrl);
    await once(socket, "open");
    const tab = new BareTab(socket);
    const screen = { ...size, deviceScaleFactor: 1, mobile: false };
    await tab.send("Emulation.setDeviceMetricsOverride", screen);
    await tab.send("Page.navigate", { url: address });
    await tab.#until(settledView);
    tab.#held.use(held.move());
    return tab;
  }

  /** Calls a DevTools protocol method. */
  async send<Result>(method: string, params: object = {}): Promise<Result> {
    if (this.#socket.readyState !== WebSocket.OPEN) throw new Error("The browser has exited.");
    const answer = Promise.withResolvers<unknown>();
    this.#sent += 1;
    this.#open.set(this.#sent, answer);
    this.#socket.send(JSON.stringify({ id: this.#sent, method, params }));
    return (await answer.promise) as Result;
  }

  async evaluate(expression: string): Promise<unknown> {
    const asked = { expression, awaitPromise: true, returnByValue: true };
    const { result, exceptionDetails } = await this.send<Evaluated>("Runtime.evaluate", asked);
    if (exceptionDetails !== undefined) throw new Error(JSON.stringify(exceptionDetails));
    return result.value;
  }

  /** Navigates to `#/…` in the dashboard, and waits until the view has loaded. */
  async visit(address: string): Promise<void> {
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
    await this.#held.disposeAsync();
  }
}
