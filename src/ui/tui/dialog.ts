// The terminal UI's confirmation dialog for changes.

import { messageOf } from "../../lib/index.ts";
import { type Change, mostReplicas, type Phrase, type Question } from "../model/index.ts";
import { edited, type Input } from "./key-reader.ts";
import { blank, bold, flowed, type Line, quiet, said, span } from "./line.ts";
import type { Prompt } from "./prompts.ts";

type DialogOptions = {
  readonly ask: (change: Change, signal: AbortSignal) => Promise<Question>;
  readonly onChange: () => void;
  readonly typedHere: (text: string) => string;
  /** Called with the result message, or with nothing if the dialog was cancelled. */
  readonly onEnd: (outcome?: Phrase) => void;
};

type State =
  | { readonly kind: "loading" }
  | { readonly kind: "refused"; readonly why: string }
  | { readonly kind: "open" | "submitting"; readonly confirmation: Question };

/**
 * Accepts a confirmation only after the preview has been drawn, so that type-ahead cannot confirm.
 */
export class Dialog implements Prompt {
  readonly #change: Change;
  readonly #options: DialogOptions;
  #state: State = { kind: "loading" };
  #drawn: State | undefined;
  #over = new AbortController();
  /** A replica count, or the name of the object to remove. */
  #typed = "";
  /** The count is still the suggested one, so a digit replaces it. */
  #isSuggested = true;

  constructor(change: Change, options: DialogOptions) {
    this.#change = change;
    this.#options = options;
    if (change.kind === "scale") this.#typed = String(change.replicas);
    void this.#ask(change);
  }

  stop(): void {
    this.#over.abort();
  }

  press(input: Input): void {
    const key = input.kind === "key" ? input.key : undefined;
    const state = this.#state;
    const name = "confirmation" in state ? state.confirmation.nameToType : undefined;
    const isScale = this.#change.kind === "scale";
    if (key === "esc" || (name === undefined && (key === "n" || key === "q"))) this.#leave();
    else if (state.kind === "submitting") return;
    else if (key === "enter" && state.kind === "refused" && !isScale) this.#leave();
    else if (name === undefined ? key === "y" || (isScale && key === "enter") : key === "enter") {
      const isMeant = state === this.#drawn && (name === undefined || this.#typed === name);
      if (state.kind === "open" && isMeant) void this.#perform(state.confirmation);
    } else if (isScale) this.#count(input);
    else if (name !== undefined) this.#typed = edited(this.#typed, input);
  }

  /** Truncates a long effect to fit `height`, and notes the omitted lines. */
  draw(width: number, height: number): readonly Line[] {
    const { typedHere } = this.#options;
    const state = this.#state;
    this.#drawn = state;
    const flow = (text: Line[number], lead = "") => flowed([quiet(lead)], text, width);
    const count = this.#change.kind === "scale" ? [this.#field("Replicas: ")] : [];
    if (!("confirmation" in state)) {
      const text =
        state.kind === "loading" ? quiet("Loading preview…") : span(typedHere(state.why), "broken");
      return [...flow(text), [], ...count, [bold("esc"), quiet(" cancel")]];
    }
    const { title, effect, command, nameToType } = state.confirmation;
    const head = flow(bold(title));
    const foot = [
      ...flow(quiet(typedHere(`Command: ${command}`))),
      [],
      ...(nameToType === undefined ? count : [this.#field(`Type ${nameToType} to confirm: `)]),
      state.kind === "submitting" ? [quiet("Submitting…")] : this.#keys(state.confirmation),
    ];
    const effects = effect.flatMap((each) => flow(said(each), "  "));
    const room = Math.max(1, height - head.length - foot.length);
    const more = [quiet(`  and ${effects.length - room + 1} more lines`)];
    return [
      ...head,
      ...(effects.length > room ? [...effects.slice(0, room - 1), more] : effects),
      ...foot,
    ];
  }

  #field(label: string): Line {
    return [span(label), bold(this.#typed), span(" ", "plain", "reverse")];
  }

  #keys({ label, nameToType }: Question): Line {
    const isScale = this.#change.kind === "scale";
    return [
      ...[
        bold(nameToType === undefined && !isScale ? "y" : "enter"),
        quiet(` ${label.toLowerCase()}`),
      ],
      ...(isScale ? [blank(2), bold("+ -"), quiet(" more, fewer")] : []),
      ...[blank(2), bold("esc"), quiet(" cancel")],
    ];
  }

  #count(input: Input): void {
    const key = input.kind === "key" ? input.key : "";
    const by = ({ "+": 1, up: 1, k: 1, "-": -1, down: -1, j: -1 } as Record<string, number>)[key];
    const typed =
      by === undefined
        ? edited(this.#isSuggested ? "" : this.#typed, input)
        : String(Math.min(mostReplicas, Math.max(0, Number(this.#typed) + by)));
    if (!/^\d{0,6}$/.test(typed) || this.#change.kind !== "scale") return;
    [this.#typed, this.#isSuggested] = [typed, by !== undefined];
    void this.#ask({ ...this.#change, replicas: typed === "" ? Number.NaN : Number(typed) });
  }

  async #ask(change: Change): Promise<void> {
    this.#over.abort();
    this.#over = new AbortController();
    const { signal } = this.#over;
    this.#state = { kind: "loading" };
    const state = await this.#options.ask(change, signal).then(
      (confirmation): State => ({ kind: "open", confirmation }),
      (error: unknown): State => ({ kind: "refused", why: messageOf(error) }),
    );
    if (signal.aborted) return;
    this.#state = state;
    this.#options.onChange();
  }

  async #perform(confirmation: Question): Promise<void> {
    const { signal } = this.#over;
    this.#state = { kind: "submitting", confirmation };
    const outcome = await confirmation.perform(signal).then(
      (text): Phrase => ({ text, tone: "good" }),
      (error: unknown): Phrase => ({ text: messageOf(error), tone: "broken" }),
    );
    if (!signal.aborted) this.#options.onEnd(outcome);
  }

  #leave(): void {
    this.stop();
    const text = "The change was already sent, and may still be applied.";
    this.#options.onEnd(this.#state.kind === "submitting" ? { text, tone: "warning" } : undefined);
  }
}
