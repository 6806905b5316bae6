// A virtualized, live view of task logs.

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { pluralize } from "../../../lib/index.ts";
import {
  followLogs,
  type LogLine,
  LogLines,
  type LogsBreak,
  type LogsPort,
  namesText,
} from "../../model/index.ts";
import { useRedraw, useWhileSeen } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Silent, Time } from "./bits.tsx";
import { useWindow } from "./window.ts";

type LogBoxProps = {
  readonly objects: readonly string[];
  readonly namespace?: string | undefined;
  /** Text that each node searches for in its full logs. */
  readonly match?: string;
  readonly container?: string | undefined;
  /** A node that is already known to be unreachable. */
  readonly silent?: string | undefined;
  /** The initial number of lines per task. */
  readonly tail: number;
};

/** Merges the logs of many tasks, and follows them until the user scrolls up. */
export function LogBox(props: LogBoxProps) {
  const { wraps, hasTimes } = usePage().screen.get();
  const { lines, broken } = useLines(props);
  const [held, setHeld] = useState<{
    readonly of: LogLines;
    readonly all: readonly LogLine[];
    readonly count: number;
  }>();
  const isHeld = held?.of === lines;
  const all = isHeld ? held.all : lines.all;
  const count = lines.dropped + lines.all.length;
  const { holder, shown, before, after, widthPx } = useWindow<LogLine, HTMLOListElement>(all, {
    leastPx: 20,
    isAtEnd: !isHeld,
  });
  const box = useRef<HTMLDivElement>(null);
  const lastTop = useRef(0);
  useLayoutEffect(() => {
    if (isHeld || box.current === null) return;
    box.current.scrollTop = box.current.scrollHeight;
    lastTop.current = box.current.scrollTop;
  }, [isHeld, count, lines, wraps, hasTimes, before, widthPx]);
  const onScroll = ({ target }: Event) => {
    const { scrollTop, scrollHeight, clientHeight } = target as HTMLElement;
    if (scrollHeight - scrollTop - clientHeight < 4) setHeld(undefined);
    else if (!isHeld && scrollTop < lastTop.current) setHeld({ of: lines, all: [...all], count });
  };
  const hasNamespaces =
    all[0]?.namespace !== all.at(-1)?.namespace ||
    shown.some(({ namespace }) => namespace !== shown[0]?.namespace);
  const sourceOf = ({ namespace, task }: LogLine) =>
    hasNamespaces ? `${namespace}/${task}` : task;
  const widest = useRef(0);
  widest.current = Math.min(
    28,
    Math.max(widest.current, ...shown.map((line) => sourceOf(line).length)),
  );
  return (
    <div class="logs">
      <div
        class={wraps ? "log wraps" : "log"}
        role="log"
        aria-live="off"
        aria-label="Log lines"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable by keyboard
        tabIndex={0}
        ref={box}
        onScroll={onScroll}
      >
        <ol
          ref={holder}
          style={{ paddingTop: before, paddingBottom: after, "--source": `${widest.current}ch` }}
        >
          {shown.map((line) => (
            <li key={line.id} class={line.stream}>
              {hasTimes && <Time of={line.time} />}
              <span class={`source hue${hueOf(line.task)}`} title={`${line.task} on ${line.node}`}>
                {sourceOf(line)}
              </span>
              <p>{marked(line.text, props.match ?? "")}</p>
            </li>
          ))}
        </ol>
        {all.length === 0 && <p class="placeholder">{whyNone(props, lines, broken)}</p>}
      </div>
      {isHeld && (
        <button type="button" class="button main follow" onClick={() => setHeld(undefined)}>
          Follow{count > held.count && `: ${pluralize(count - held.count, "new line")}`}
        </button>
      )}
      {broken && (
        <p class="warning note">
          {broken.reason} {!broken.isRefused && "Retrying."}
        </p>
      )}
      {all.length > 0 && <Silent nodes={lines.missing} />}
    </div>
  );
}

function whyNone(
  { match, silent }: LogBoxProps,
  { missing }: LogLines,
  broken?: LogsBreak,
): string {
  if (broken?.isRefused) return "You are not allowed to read these logs.";
  const names = namesText(missing) || silent;
  if (names) return `No response from ${names}: the logs there are unavailable.`;
  if (broken) return "The logs are unavailable.";
  return match ? "No matching lines yet." : "No log lines yet.";
}

function useLines({ objects, namespace, match, container, tail }: LogBoxProps) {
  const { client } = usePage();
  const redraw = useRedraw();
  const asked = { object: objects.join(","), namespace, match: match || undefined, container };
  const state = useMemo<{ readonly lines: LogLines; broken?: LogsBreak | undefined }>(
    () => ({ lines: new LogLines() }),
    [JSON.stringify(asked)],
  );
  useWhileSeen(
    (lasting) => {
      const open: LogsPort = ({ since, signal }) => {
        const query = { ...asked, since, tail: since ? 10_000 : tail, follow: "true" } as const;
        return client.stream("logs", { query, signal });
      };
      // Re-render at most once per frame.
      let isDue = false;
      const tell = (broken?: LogsBreak) => {
        state.broken = broken;
        if (isDue) return;
        isDue = true;
        requestAnimationFrame(() => {
          isDue = false;
          redraw();
        });
      };
      return followLogs(open, state.lines, tell, lasting);
    },
    [state],
  );
  return state;
}

/** Gives adjacent slots different colours. */
function hueOf(task: string): number {
  return [...task].reduce((sum, sign) => sum + sign.charCodeAt(0), 0) % 6;
}

function marked(text: string, match: string) {
  if (match === "") return text;
  const sought = new RegExp(`(${match.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")})`, "i");
  return text.split(sought).map((part, at) => (at % 2 === 0 ? part : <mark key={at}>{part}</mark>));
}
