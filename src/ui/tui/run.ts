import type { Whoami } from "../../api/contract/index.ts";
import { codeOf, messageOf, Wakeup } from "../../lib/index.ts";
import { Live } from "../model/index.ts";
import { App, type AppOptions } from "./app.ts";
import type { Client } from "./feeds.ts";
import type { Input } from "./key-reader.ts";
import { type Abilities, Screen, type Size } from "./screen.ts";
import type { ShellTarget } from "./sheet.ts";

/** The terminal, for as long as the view has it. */
export interface Display {
  readonly abilities: Abilities;
  size(): Size;
  /** Whether the frames before have arrived, so that another would not wait behind them. */
  isReady(): boolean;
  show(frame: string): void;
  /** `onLost`: what it shows is no longer known, as after a change of its size. */
  listen(listener: { onInput(input: Input): void; onLost(): void }): void;
}

export type ViewOptions = Omit<AppOptions, "live" | "onChange" | "onShell" | "onQuit"> & {
  readonly display: Display;
  /** Has the terminal until it ends. Resolves with what is to be said of that, if anything. */
  readonly shell: (target: ShellTarget, signal: AbortSignal) => Promise<string | undefined>;
  readonly signal: AbortSignal;
};

/** What changes by itself is drawn at most so often; the answer to a key at once. */
const frameMs = 100;
/** Ages count in seconds. */
const tickMs = 1_000;

/** Shows the cluster until somebody quits or `signal` aborts. */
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
      if (input.kind === "receipt") return isBehind ? hurry() : undefined;
      if (input.kind === "key" && input.key === "ctrl-l") return redraw();
      if (wanted === undefined) app.press(input);
      hurry();
    },
  });
  let isBehind = false;
  const draw = () => {
    // Frames that a slow line has no room for are never made.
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
    throw new Error("The daemon that is asked is older than this view. Ask an upgraded one.");
  }
}
