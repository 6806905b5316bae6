import { messageOf } from "../../lib/index.ts";
import { type Change, mostReplicas, type Phrase, type Question } from "../model/index.ts";
import { edited, type Input } from "./key-reader.ts";
import { blank, bold, flowed, type Line, quiet, said, span } from "./line.ts";
import type { Prompt } from "./prompts.ts";

type DialogOptions = {
  readonly ask: (change: Change, signal: AbortSignal) => Promise<Question>;
  readonly onChange: () => void;
  readonly typedHere: (text: string) => string;
  /** With what is to be said of it; nothing where it was left. */
  readonly onEnd: (outcome?: Phrase) => void;
};

type State =
  | { readonly kind: "asking" }
  | { readonly kind: "refused"; readonly why: string }
  | { readonly kind: "open" | "doing"; readonly question: Question };

/**
 * The question before a change. A yes counts only for a question that has been on the screen, so
 * that nothing typed ahead can answer it.
 */
export class Dialog implements Prompt {
  readonly #change: Change;
  readonly #options: DialogOptions;
  #state: State = { kind: "asking" };
  #drawn: State | undefined;
  #over = new AbortController();
  /** A number of replicas, or the name of what is to go. */
  #typed = "";
  /** The number is still the suggested one: a digit takes its place. */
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
    const name = "question" in state ? state.question.nameToType : undefined;
    const isScale = this.#change.kind === "scale";
    if (key === "esc" || (name === undefined && (key === "n" || key === "q"))) this.#leave();
    else if (state.kind === "doing") return;
    else if (key === "enter" && state.kind === "refused" && !isScale) this.#leave();
    else if (name === undefined ? key === "y" || (isScale && key === "enter") : key === "enter") {
      const isMeant = state === this.#drawn && (name === undefined || this.#typed === name);
      if (state.kind === "open" && isMeant) void this.#perform(state.question);
    } else if (isScale) this.#count(input);
    else if (name !== undefined) this.#typed = edited(this.#typed, input);
  }

  /** In at most `height` lines: of a long effect the end is left out, and said to be. */
  draw(width: number, height: number): readonly Line[] {
    const { typedHere } = this.#options;
    const state = this.#state;
    this.#drawn = state;
    const flow = (text: Line[number], lead = "") => flowed([quiet(lead)], text, width);
    const count = this.#change.kind === "scale" ? [this.#field("Replicas: ")] : [];
    if (!("question" in state)) {
      const text =
        state.kind === "asking"
          ? quiet("Finding out what it would do…")
          : span(typedHere(state.why), "broken");
      return [...flow(text), [], ...count, [bold("esc"), quiet(" leave it")]];
    }
    const { title, effect, command, nameToType } = state.question;
    const head = flow(bold(title));
    const foot = [
      ...flow(quiet(typedHere(`The same: ${command}`))),
      [],
      ...(nameToType === undefined ? count : [this.#field(`Type ${nameToType} to confirm: `)]),
      state.kind === "doing" ? [quiet("Asking the cluster…")] : this.#keys(state.question),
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
      ...[blank(2), bold("esc"), quiet(" leave it")],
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
    this.#state = { kind: "asking" };
    const state = await this.#options.ask(change, signal).then(
      (question): State => ({ kind: "open", question }),
      (error: unknown): State => ({ kind: "refused", why: messageOf(error) }),
    );
    if (signal.aborted) return;
    this.#state = state;
    this.#options.onChange();
  }

  async #perform(question: Question): Promise<void> {
    const { signal } = this.#over;
    this.#state = { kind: "doing", question };
    const outcome = await question.perform(signal).then(
      (text): Phrase => ({ text, tone: "good" }),
      (error: unknown): Phrase => ({ text: messageOf(error), tone: "broken" }),
    );
    if (!signal.aborted) this.#options.onEnd(outcome);
  }

  #leave(): void {
    this.stop();
    const text = "It was asked for, and may yet be done.";
    this.#options.onEnd(this.#state.kind === "doing" ? { text, tone: "warning" } : undefined);
  }
}
