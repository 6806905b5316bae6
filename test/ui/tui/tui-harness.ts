import type { Test } from "tap";
import type { WatchDocument } from "../../../src/api/contract/index.ts";
import { WatchClient } from "../../../src/ui/model/index.ts";
import { TuiApp, type TuiAppOptions } from "../../../src/ui/tui/app.ts";
import { KeyReader } from "../../../src/ui/tui/key-reader.ts";
import { type Line, lineText } from "../../../src/ui/tui/line.ts";
import type { ShellTarget } from "../../../src/ui/tui/screen-content.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { document, now, ScriptedDaemon } from "../model/rows.ts";

// Times are shown in the local time zone.
process.env["TZ"] = "UTC";

/** Drives the terminal UI against a scripted daemon. */
export class TuiHarness {
  readonly daemon = new ScriptedDaemon();
  readonly clock = new VirtualClock(Date.parse(now));
  readonly shells: ShellTarget[] = [];
  readonly app: TuiApp;
  size = { columns: 80, rows: 24 };
  lines: readonly Line[] = [];
  hasQuit = false;

  constructor(t: Test, options: Partial<TuiAppOptions> = {}) {
    const { client } = this.daemon;
    const live = new WatchClient(({ signal }) => client.stream("watch", { signal }), this.clock);
    this.app = new TuiApp({
      ...{ live, client, clock: this.clock, isReadOnly: false, namespace: undefined, start: "" },
      qualifyCommands: (text) => text,
      report: async (report) => JSON.stringify(report),
      onChange: () => undefined,
      onShell: (target) => this.shells.push(target),
      onQuit: () => {
        this.hasQuit = true;
      },
      ...options,
    });
    const controller = new AbortController();
    void live.follow(controller.signal);
    t.teardown(() => {
      controller.abort();
      this.app.stop();
    });
  }

  async sendDocument(kind: WatchDocument["kind"], more: Partial<WatchDocument>): Promise<string> {
    this.daemon.send("watch", document(kind, more));
    return await this.render();
  }

  /** Sends the keys in one chunk, then renders. */
  async type(keys: string): Promise<string> {
    const reader = new KeyReader();
    for (const input of [...reader.read(keys), ...reader.decide()]) this.app.press(input);
    return await this.render();
  }

  /** Renders the frame after its requests have completed, collapsing runs of empty lines. */
  async render(): Promise<string> {
    await this.clock.advance(0);
    this.app.frame(this.size);
    await this.clock.advance(0);
    this.lines = this.app.frame(this.size);
    const text = this.lines.map((line) => lineText(line).trimEnd()).join("\n");
    return text.replace(/\n{3,}/g, "\n\n");
  }

  get selected(): string {
    const line = this.lines.find(
      (each) => each.length > 0 && each.every((part) => part.emphasis === "reverse"),
    );
    return lineText(line ?? []).trim();
  }
}
