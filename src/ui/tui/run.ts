// The terminal UI's main loop: reads keys, follows the cluster and paces the frames.

import type { Whoami } from "../../api/contract/index.ts";
import { codeOf, messageOf, Wakeup } from "../../lib/index.ts";
import { Live } from "../model/index.ts";
import { App, type AppOptions } from "./app.ts";
import type { Client } from "./feeds.ts";
import type { Input } from "./key-reader.ts";
import { type Abilities, Screen, type Size } from "./screen.ts";
import type { ShellTarget } from "./sheet.ts";

/** The terminal, as the main loop uses it. */
export interface Display {
  readonly abilities: Abilities;
  size(): Size;
  /** Whether earlier frames have been displayed, so that a new one would not queue. */
  isReady(): boolean;
  show(frame: string): void;
  /** `onLost` fires when the terminal's content is unknown, as after a resize. */
  listen(listener: { onInput(input: Input): void; onLost(): void }): void;
}

export type ViewOptions = Omit<AppOptions, "live" | "onChange" | "onShell" | "onQuit"> & {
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
export async function runView(options: ViewOptions): Promise<void> {
  const { client, clock, display } = options;
  const over = new AbortController();
  const signal = AbortSignal.any([options.signal, over.signal]);
  const [changed, pressed] = [new Wakeup(), new Wakeup()];
  const screen = new Screen(display.abilities);
  const live = new Live(async function* ({ after, signal }) {
    app.role = await roleOf(client, signal);
    yield* client.stream("watch", { query: { after, namespace: options.namespace }, signal });
  }, clock);
  let wanted: ShellTarget | undefined;
  const app: App = new App({
    ...options,
    live,
    onChange: () => changed.wake(),
    onQuit: () => over.abort(),
    onShell: (target) => {
      wanted = target;
    },
  });
  const hurry = () => {
    changed.wake();
    pressed.wake();
  };
  const redraw = () => {
    screen.forget();
    hurry();
  };
  display.listen({
    onLost: redraw,
    onInput: (input) => {
      if (input.kind === "ack") return isBehind ? hurry() : undefined;
      if (input.kind === "key" && input.key === "ctrl-l") return redraw();
      if (wanted === undefined) app.press(input);
      hurry();
    },
  });
  let isBehind = false;
  const draw = () => {
    // Skip frames while a slow link is still busy.
    isBehind = !display.isReady();
    if (!isBehind) display.show(screen.update(app.frame(display.size()), display.size()));
  };
  live.changes.subscribe(() => changed.wake());
  try {
    draw();
    void live.follow(signal);
    while (!signal.aborted) {
      await pressed.wait(clock, { atMostMs: frameMs, signal });
      await changed.wait(clock, { atMostMs: tickMs - frameMs, signal });
      if (wanted !== undefined) {
        const text = await options.shell(wanted, signal).catch(messageOf);
        if (text !== undefined) app.say({ text, tone: "broken" });
        wanted = undefined;
        screen.forget();
      }
      changed.reset();
      pressed.reset();
      if (!signal.aborted) draw();
    }
  } finally {
    over.abort();
    app.stop();
  }
}

async function roleOf(client: Client, signal: AbortSignal): Promise<Whoami["role"]> {
  try {
    return (await client.call("whoami", { signal })).role;
  } catch (error) {
    if (codeOf(error) !== "not_found") throw error;
    throw new Error("This daemon is too old for the terminal UI. Connect to an upgraded node.");
  }
}
