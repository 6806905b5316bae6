// The terminal UI's state machine: takes key presses and produces frames, without doing terminal
// IO.

import type { Clock } from "../../lib/index.ts";
import {
  bindings,
  type Change,
  type Destination,
  destinations,
  type Live,
  type Phrase,
  questionOf,
  type Verb,
  verbOf,
} from "../model/index.ts";
import { bodyOf } from "./body.ts";
import { hintsOf, offersAt, type Rights, refusalOf } from "./choices.ts";
import { keysLine, placeLine, rule, titleLine } from "./chrome.ts";
import { Dialog } from "./dialog.ts";
import type { FeedsOptions } from "./feeds.ts";
import type { Input } from "./key-reader.ts";
import { flowed, type Line, restyled, span } from "./line.ts";
import { filterPrompt, goToPrompt, type Prompt } from "./prompts.ts";
import type { Size } from "./screen.ts";
import type { Offer, Row, Sheet, ShellTarget } from "./sheet.ts";
import { sheetOf } from "./sheets/index.ts";
import { moveInLogs } from "./sheets/logs.ts";
import { Trail } from "./trail.ts";
import type { Scene } from "./visit.ts";

export type AppOptions = Pick<Scene, "typedHere" | "report"> &
  FeedsOptions & {
    readonly live: Live;
    readonly clock: Clock;
    readonly isReadOnly: boolean;
    /** The initial screen, in the syntax of the `:` prompt. */
    readonly start: string;
    readonly onShell: (target: ShellTarget) => void;
    readonly onQuit: () => void;
  };

const noticeMs = 8_000;
const quitWords = new Set(["q", "q!", "quit", "exit"]);

export class App {
  /** The user's role. Actions that it does not allow are hidden. */
  role: Rights["role"] = "admin";
  readonly #options: AppOptions;
  readonly #trail: Trail;
  #start: string;
  #prompt: Prompt | undefined;
  #notice: { readonly phrase: Phrase; readonly untilMs: number } | undefined;
  /** The size of the content area in the last frame. */
  #window = { width: 80, height: 20 };

  constructor(options: AppOptions) {
    this.#options = options;
    this.#trail = new Trail(options);
    this.#start = options.start;
  }

  get #rights(): Rights {
    return { role: this.role, isReadOnly: this.#options.isReadOnly };
  }

  /** Cancels all requests. */
  stop(): void {
    this.#trail.here.feeds.stop();
    this.#prompt?.stop?.();
  }

  /** Shows a notice until the next key. All but errors also expire after a few seconds. */
  say(phrase: Phrase): void {
    const lastsMs = phrase.tone === "broken" ? Number.POSITIVE_INFINITY : noticeMs;
    this.#notice = { phrase, untilMs: this.#options.clock.monotonic() + lastsMs };
    this.#options.onChange();
  }

  frame({ columns: width, rows }: Size): readonly Line[] {
    const { live, namespace } = this.#options;
    this.#begin();
    const { here, hasWayBack } = this.#trail;
    const room = rows - (rows < 12 ? 2 : 3);
    const foot = this.#prompted(width, room) ?? [...this.#told(width).slice(0, room - 2), []];
    this.#window = { width, height: Math.max(0, room - foot.length) };
    const sheet = sheetOf(this.#scene(), live);
    let body = bodyOf(sheet, here, this.#window);
    if (this.#prompt === undefined) {
      const selected = this.#selected(sheet);
      const offers = offersAt(here, sheet, selected).filter(
        (each) => !refusalOf(each, this.#rights),
      );
      const where = { isLogs: here.stop.kind === "logs", isList: !!sheet.count, hasWayBack };
      foot.splice(-1, 1, keysLine(hintsOf(offers, where), width));
      const rest = foot.length === 1 && room > 10 ? selected?.rest?.() : undefined;
      if (rest !== undefined) {
        foot.unshift(rule(width), ...flowed([], span(rest), width).slice(0, 4));
        this.#window = { width, height: room - foot.length };
        body = bodyOf(sheet, here, this.#window);
      }
    }
    const isOld = live.link.kind === "disconnected" && live.link.asOfMs !== undefined;
    const isReadOnly = this.#rights.isReadOnly || this.role === "viewer";
    return [
      titleLine(live, { namespace, isReadOnly, figures: here.feeds.knownFigures }, width),
      placeLine(here, sheet.count, width),
      ...(rows < 12 ? [] : [[]]),
      ...Array.from({ length: this.#window.height }, (_, y) =>
        restyled(body[y] ?? [], isOld ? { colour: "quiet" } : {}),
      ),
      ...foot,
    ];
  }

  press(input: Input): void {
    const key = input.kind === "key" ? input.key : undefined;
    this.#notice = undefined;
    if (key === "ctrl-c" || (key === "q" && this.#prompt === undefined)) this.#options.onQuit();
    else if (this.#prompt !== undefined) this.#prompt.press(input);
    else if (key !== undefined) {
      const { stop } = this.#trail.here;
      const verb = verbOf(key, stop.kind === "logs" ? stop : { kind: "overview" });
      if (verb !== undefined && !this.#leave(verb)) this.#obey(verb, key);
    }
  }

  #prompted(width: number, room: number): Line[] | undefined {
    const lines = this.#prompt?.draw(width, room - 1);
    return lines && (lines.length > 1 ? [rule(width), ...lines] : [...lines]);
  }

  /** Renders the notice, or else the connection error. */
  #told(width: number): readonly Line[] {
    const { live, clock, typedHere } = this.#options;
    const notice = clock.monotonic() < (this.#notice?.untilMs ?? 0) && this.#notice?.phrase;
    if (notice) return flowed([], span(typedHere(notice.text), notice.tone), width);
    const { link } = live;
    const isBroken = link.kind === "disconnected" && link.asOfMs !== undefined;
    return isBroken ? flowed([], span(typedHere(link.reason), "warning"), width) : [];
  }

  #scene(): Scene {
    const { live, typedHere, report } = this.#options;
    return {
      ...{ mirror: live.mirror, nowMs: live.now(), visit: this.#trail.here, typedHere, report },
      ...this.#window,
      allows: (offer) => refusalOf(offer, this.#rights) === undefined,
    };
  }

  #selected({ rows }: Sheet): Row | undefined {
    return rows[this.#trail.here.cursor.settle(rows, this.#window.height) ?? -1];
  }

  /** Handles the navigation keys that work on every screen. Returns false for other keys. */
  #leave(verb: Verb): boolean {
    const { place } = bindings[verb];
    const isAtKeys = this.#trail.here.stop.kind === "keys";
    if (place !== undefined) this.#trail.goTo(place);
    else if (verb === "back" || (verb === "help" && isAtKeys)) this.#trail.back();
    else if (verb === "help") this.#trail.open({ kind: "keys" });
    else if (verb === "goTo") this.#prompt = goToPrompt(this.#options.live.mirror, this.#arrive);
    else return false;
    return true;
  }

  #obey(verb: Verb, key: string): void {
    const { here } = this.#trail;
    if (moveInLogs(verb, this.#scene())) return;
    const sheet = sheetOf(this.#scene(), this.#options.live);
    const selected = this.#selected(sheet);
    const move = (by: Verb) => here.cursor.move(by, sheet.rows, this.#window.height);
    if (move(verb) || (sheet.count && here.arrange(verb))) return;
    if (verb === "filter" && (sheet.count || here.stop.kind === "logs")) {
      this.#prompt = filterPrompt(here, this.#close);
    } else if (verb === "mark" && selected?.logs !== undefined) {
      if (!here.chosen.delete(selected.logs)) here.chosen.add(selected.logs);
      move("down");
    } else {
      const offer = offersAt(here, sheet, selected).find((each) => each.verb === verb);
      if (offer !== undefined) this.#take(offer);
      else this.say({ text: `${key} does nothing here.`, tone: "quiet" });
    }
  }

  #take(offer: Offer): void {
    const refusal = refusalOf(offer, this.#rights);
    if (refusal !== undefined) this.say({ text: refusal, tone: "warning" });
    else if ("stop" in offer) this.#trail.open(offer.stop);
    else if ("shell" in offer) this.#options.onShell(offer.shell);
    else if ("change" in offer) this.#askAbout(offer.change);
  }

  #askAbout(change: Change): void {
    const { client, live, onChange, typedHere } = this.#options;
    this.#prompt = new Dialog(change, {
      ask: (asked, signal) => questionOf(asked, { client, mirror: live.mirror, signal }),
      onEnd: (outcome) => {
        this.#close();
        if (outcome !== undefined) this.say(outcome);
      },
      onChange,
      typedHere,
    });
  }

  readonly #close = (): void => {
    this.#prompt = undefined;
  };

  readonly #arrive = (typed?: string, destination?: Destination): void => {
    this.#close();
    if (typed === undefined) return;
    if (quitWords.has(typed)) this.#options.onQuit();
    else if (destination !== undefined) this.#trail.goTo(destination.place);
    else this.say({ text: `No match for "${typed}".`, tone: "warning" });
  };

  /** Resolves the initial screen once the first snapshot has arrived. */
  #begin(): void {
    const { mirror } = this.#options.live;
    if (this.#start === "" || mirror.cluster === undefined) return;
    this.#arrive(this.#start, destinations(this.#start, mirror)[0]);
    this.#start = "";
  }
}
