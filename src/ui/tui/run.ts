import { messageOf, Wakeup } from "../../lib/index.ts";
import { WatchClient } from "../model/index.ts";
import { TuiApp, type TuiAppOptions } from "./app.ts";
import { FrameRenderer, type Size, type TerminalCapabilities } from "./frame-renderer.ts";
import type { Input } from "./key-reader.ts";
import type { ShellTarget } from "./screen-content.ts";

/** The terminal, as the main loop uses it. */
export interface Display {
  readonly capabilities: TerminalCapabilities;
  size(): Size;
  /** Whether earlier frames have been displayed, so that a new one would not queue. */
  isReady(): boolean;
  show(frame: string): void;
  /** `onLost` fires when the terminal's content is unknown, as after a resize. */
  listen(listener: { onInput(input: Input): void; onLost(): void }): void;
}

export type TuiOptions = Omit<TuiAppOptions, "live" | "onChange" | "onShell" | "onQuit"> & {
  readonly display: Display;
  /** Takes over the terminal until the shell exits. Resolves with an error message, if any. */
  readonly shell: (target: ShellTarget, signal: AbortSignal) => Promise<string | undefined>;
  readonly signal: AbortSignal;
};

/** The minimum interval between frames. A key press is drawn at once. */
const frameMs = 100;
/** Ages change every second. */
const tickMs = 1_000;

/** Runs until the user quits or `signal` aborts. */
export async function runTui(options: TuiOptions): Promise<void> {
  const { client, clock, display } = options;
  const controller = new AbortController();
  const signal = AbortSignal.any([options.signal, controller.signal]);
  const [changed, pressed] = [new Wakeup(), new Wakeup()];
  const renderer = new FrameRenderer(display.capabilities);
  const live = new WatchClient(async function* ({ after, signal }) {
    app.role = (await client.call("whoami", { signal })).role;
    yield* client.stream("watch", { query: { after, namespace: options.namespace }, signal });
  }, clock);
  let requestedShell: ShellTarget | undefined;
  const app: TuiApp = new TuiApp({
    ...options,
    live,
    onChange: () => changed.wake(),
    onQuit: () => controller.abort(),
    onShell: (target) => {
      requestedShell = target;
    },
  });
  const drawSoon = () => {
    changed.wake();
    pressed.wake();
  };
  const redraw = () => {
    renderer.invalidate();
    drawSoon();
  };
  display.listen({
    onLost: redraw,
    onInput: (input) => {
      if (input.kind === "ack") return isBehind ? drawSoon() : undefined;
      if (input.kind === "key" && input.key === "ctrl-l") return redraw();
      if (requestedShell === undefined) app.press(input);
      drawSoon();
    },
  });
  let isBehind = false;
  const draw = () => {
    // Skip frames while a slow link is still busy.
    isBehind = !display.isReady();
    if (!isBehind) display.show(renderer.update(app.frame(display.size()), display.size()));
  };
  live.changes.subscribe(() => changed.wake());
  try {
    draw();
    void live.follow(signal);
    while (!signal.aborted) {
      await pressed.wait(clock, { atMostMs: frameMs, signal });
      await changed.wait(clock, { atMostMs: tickMs - frameMs, signal });
      if (requestedShell !== undefined) {
        const text = await options.shell(requestedShell, signal).catch(messageOf);
        if (text !== undefined) app.notify({ text, tone: "broken" });
        requestedShell = undefined;
        renderer.invalidate();
      }
      changed.reset();
      pressed.reset();
      if (!signal.aborted) draw();
    }
  } finally {
    controller.abort();
    app.stop();
  }
}
