import { type Destination, destinations, type Mirror } from "../model/index.ts";
import { edited, type Input } from "./key-reader.ts";
import { apart, bold, fitted, type Line, quiet, restyled, span } from "./line.ts";
import type { Visit } from "./visit.ts";

/** A modal input at the bottom of the terminal UI, which receives all keys while it is open. */
export interface Prompt {
  press(input: Input): void;
  draw(width: number, height: number): readonly Line[];
  /** Cancels its requests. */
  stop?(): void;
}

function field(lead: string, text: string, help: string, width: number): Line {
  return apart([bold(lead), span(text), span(" ", "plain", "reverse")], [quiet(help)], width);
}

function isLeaving(input: Input, text: string): boolean {
  return (
    input.kind === "key" && (input.key === "esc" || (input.key === "backspace" && text === ""))
  );
}

/** The `/` prompt. Lists are filtered on each key; logs are searched on their nodes after Enter. */
export function filterPrompt(visit: Visit, onEnd: () => void): Prompt {
  const isSearch = visit.stop.kind === "logs";
  let text = visit.filter;
  return {
    press(input) {
      const isLeft = isLeaving(input, text);
      const isOver = isLeft || (input.kind === "key" && input.key === "enter");
      text = isLeft ? "" : edited(text, input);
      if (isOver || !isSearch) visit.narrow(text);
      if (isOver) onEnd();
    },
    draw: (width) => [
      field("/", text, isSearch ? "enter searches on the nodes" : "!not  this|that", width),
    ],
  };
}

/** The `:` prompt. `onEnd` gets the text and its destination, or nothing if it was cancelled. */
export function goToPrompt(
  mirror: Mirror,
  onEnd: (typed?: string, destination?: Destination) => void,
): Prompt {
  let text = "";
  let chosen = 0;
  return {
    press(input) {
      const key = input.kind === "key" ? input.key : "";
      const found = destinations(text, mirror);
      if (isLeaving(input, text)) onEnd();
      else if (key === "enter") onEnd(text.trim(), found[chosen]);
      else if (key === "down" || key === "ctrl-n") chosen = Math.min(chosen + 1, found.length - 1);
      else if (key === "up" || key === "ctrl-p") chosen = Math.max(chosen - 1, 0);
      else
        [text, chosen] = [key === "tab" ? (found[chosen]?.text ?? text) : edited(text, input), 0];
    },
    draw(width, height) {
      const found = destinations(text, mirror).slice(0, Math.max(0, height - 1));
      const lines = found.map(({ text: name, what }, index) => {
        const line = fitted([span(` ${name.padEnd(30)} `), quiet(what)], Math.min(width, 48));
        return index === chosen ? restyled(line, { emphasis: "reverse", colour: "plain" }) : line;
      });
      return [...lines, field(":", text, "tab completes", width)];
    },
  };
}
