// An SVG line chart of one metric over time.

import { useState } from "preact/hooks";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { useDashboard } from "../context.ts";

export type ChartMarker = { readonly atMs: number; readonly label: string };

export type ChartProps = {
  readonly title: string;
  /** Oldest first. Null is drawn as a gap, not as zero. */
  readonly values: readonly (number | null)[];
  /** The current value, as in the tables. The last of `values` is an average over a step. */
  readonly now: number | null | undefined;
  readonly fromMs: number;
  readonly stepMs: number;
  readonly format: (value: number | null | undefined) => string;
  /** A fixed top for the scale. Without it, the scale reaches at least `minTop`. */
  readonly top?: number;
  readonly minTop?: number;
  /** A reference line. */
  readonly level?: { readonly value: number; readonly label: string };
  readonly markers?: readonly ChartMarker[];
  readonly isBad?: boolean;
};

/** The caption shows the current value, or the one under the pointer. */
export function Chart(props: ChartProps) {
  const { title, values, fromMs, stepMs, format, level, markers = [] } = props;
  const nowMs = useDashboard().live.now();
  const [hovered, setHovered] = useState<number>();
  const last = values.length - 1;
  const known = values.filter((value) => value !== null);
  const highest = Math.max(0, ...known);
  const top = Math.max(
    props.top ?? roundUpScale(Math.max(highest * 1.2, props.minTop ?? 1)),
    highest,
  );
  const xOf = (at: number) => (100 * at) / last;
  const yOf = (value: number) => 100 - (100 * value) / top;
  const timeAt = (at: number) => formatLocalTime(fromMs + at * stepMs, nowMs);
  const segments = splitSegments(values, (value, at) => [xOf(at), yOf(value)]);
  const marked = markers
    .map(({ atMs, label }) => ({ x: xOf((atMs - fromMs) / stepMs), label }))
    .filter(({ x }) => x >= 0);
  const point = ({ offsetX, currentTarget }: PointerEvent) =>
    setHovered(Math.round((last * offsetX) / (currentTarget as Element).clientWidth));
  const shown = format(hovered === undefined ? props.now : values[hovered]);
  const range = `from ${format(Math.min(...known))} to ${format(highest)}`;
  const description = [known.length > 0 ? range : "no data", ...marked.map(({ label }) => label)];
  return (
    <figure class={props.isBad && highest > 0 ? "chart bad" : "chart"}>
      <figcaption>
        {title}
        <b>{shown}</b>
      </figcaption>
      <div
        class="plot"
        role="img"
        aria-label={`${title} since ${timeAt(0)}: ${description.join("; ")}`}
        onPointerMove={point}
        onPointerLeave={() => setHovered(undefined)}
      >
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          <path class="grid" d="M0 0H100M0 50H100" />
          <path
            class="area"
            d={segments.map(({ from, line }) => `M${from} 100L${line}V100`).join("")}
          />
          <path class="curve" d={segments.map(({ line }) => `M${line}h0`).join("")} />
          <path
            class="curve point"
            d={segments.map(({ line, isLone }) => (isLone ? `M${line}h0` : "")).join("")}
          />
          {level && level.value > 0 && <path class="level" d={`M0 ${yOf(level.value)}H100`} />}
          {hovered !== undefined && <path class="cursor" d={`M${xOf(hovered)} 0V100`} />}
        </svg>
        <span class="scale">{known.length > 0 ? format(top) : "No history"}</span>
        {marked.map(({ x, label }, at) => (
          <span
            key={label}
            class={`marker ${x > 60 ? "late" : ""} ${x < 25 ? "early" : ""}`}
            style={{ left: `${Math.min(x, 100)}%` }}
          >
            {marked.slice(0, at).every((newer) => newer.x - x > 30) && <span>{label}</span>}
          </span>
        ))}
      </div>
      <p class="axis">
        <span>{timeAt(0).slice(0, -3)}</span>
        <span class="level">
          {level && level.value > 0 && `${format(level.value)} ${level.label}`}
        </span>
        <span>{hovered === undefined ? "now" : timeAt(hovered)}</span>
      </p>
    </figure>
  );
}

/** Rounds up to one significant digit. */
function roundUpScale(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10) * power;
}

/** Splits the values into segments without gaps. */
function splitSegments(
  values: ChartProps["values"],
  pointOf: (value: number, at: number) => readonly [number, number],
): readonly { readonly from: number; readonly line: string; readonly isLone: boolean }[] {
  const segments: { from: number; line: string; isLone: boolean }[] = [];
  values.forEach((value, at) => {
    if (value === null) return;
    const [x, y] = pointOf(value, at);
    const text = `${x.toFixed(2)} ${y.toFixed(1)}`;
    const segment = typeof values[at - 1] === "number" ? segments.at(-1) : undefined;
    if (segment === undefined)
      segments.push({ from: x, line: text, isLone: typeof values[at + 1] !== "number" });
    else segment.line += ` ${text}`;
  });
  return segments;
}
