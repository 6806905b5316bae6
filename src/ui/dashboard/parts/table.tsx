// A virtualized table, with its sorting, filter and toggle controls.

import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import type { MetricValues } from "../../../api/contract/index.ts";
import { cpuUseText, filterOf, sizeText } from "../../model/index.ts";
import { type Screen, update, usePage } from "../page.ts";
import { Icon, Key, Nothing } from "./bits.tsx";
import { useDrawn } from "./drawn.tsx";
import { useWindow } from "./window.ts";

export type Column<Row> = {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Sets width and alignment. `medium` and `wide` columns are hidden on narrow screens. */
  readonly class?: string;
  readonly order?: Screen["order"];
};

type TableProps<Row> = {
  readonly label: string;
  readonly columns: readonly (Column<Row> | false)[];
  readonly rows: readonly Row[];
  /** A row's render dependencies, besides the row itself and the UI state. */
  readonly besideOf?: (row: Row) => readonly unknown[];
};

/** Renders only the rows near the viewport. Shortcuts act on a row's first link. */
export function Table<Row extends { readonly id: string }>(props: TableProps<Row>) {
  const { label, rows } = props;
  const columns = props.columns.filter((column) => column !== false);
  const { holder, shown, first, before, after } = useWindow<Row, HTMLTableSectionElement>(rows, {
    leastPx: 33,
  });
  const { screen } = usePage();
  const { filter, isProblemsOnly } = screen.get();
  const drawn = useDrawn(
    shown,
    (row, at) => [row, first + at, screen.get(), ...(props.besideOf?.(row) ?? [])],
    (row, at) => (
      <tr aria-rowindex={first + at + 2} data-row>
        {columns.map((column) => (
          <td key={column.title} class={column.class}>
            {column.cell(row)}
          </td>
        ))}
      </tr>
    ),
  );
  const head = useMemo(
    () => <Head columns={columns} />,
    [screen.get().order, columns.map(({ title }) => title).join()],
  );
  if (rows.length === 0) {
    return <Nothing>{filter || isProblemsOnly ? "No matches." : "None."}</Nothing>;
  }
  return (
    <div class="table">
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        {head}
        <tbody ref={holder}>
          <Gap height={before} />
          {drawn}
          <Gap height={after} />
        </tbody>
      </table>
    </div>
  );
}

function Gap({ height }: { readonly height: string }) {
  // biome-ignore lint/a11y/noAriaHiddenOnFocusable: an empty row takes no focus
  return <tr class="gap" aria-hidden="true" style={{ height }} />;
}

function Head<Row>({ columns }: { readonly columns: readonly Column<Row>[] }) {
  return (
    <thead>
      <tr aria-rowindex={1}>
        {columns.map((column) => (
          <Heading key={column.title} column={column} />
        ))}
      </tr>
    </thead>
  );
}

function Heading<Row>({ column }: { readonly column: Column<Row> }) {
  const page = usePage();
  const { title, order } = column;
  const isSorted = order === page.screen.get().order;
  const direction = order === "name" ? "ascending" : "descending";
  return (
    <th scope="col" class={column.class} aria-sort={isSorted ? direction : undefined}>
      {order === undefined ? (
        <span>{title}</span>
      ) : (
        <button type="button" onClick={() => update(page, { order })}>
          {title}
        </button>
      )}
    </th>
  );
}

type FiguresOf<Row> = (row: Row) => MetricValues | undefined;

export function usageColumns<Row>(figuresOf: FiguresOf<Row>): readonly Column<Row>[] {
  const kind = "numeric medium";
  return [
    {
      title: "CPU",
      class: kind,
      order: "cpu",
      cell: (row) => cpuUseText(figuresOf(row)?.cpuMillis),
    },
    {
      ...{ title: "Memory", class: kind, order: "memory" },
      cell: (row) => sizeText(figuresOf(row)?.memoryBytes),
    },
  ];
}

/** Applies the user's filter and sort order. */
export function narrowed<Row>(
  rows: readonly Row[],
  { filter, isProblemsOnly, order }: Screen,
  how: {
    readonly textOf: (row: Row) => string;
    readonly isTroubled: (row: Row) => boolean;
    readonly figuresOf?: FiguresOf<Row>;
  },
): readonly Row[] {
  const matches = filterOf(filter);
  const troubled = isProblemsOnly ? rows.filter(how.isTroubled) : rows;
  const left = filter === "" ? troubled : troubled.filter((row) => matches(how.textOf(row)));
  if (order === "name") return left;
  const figure = order === "cpu" ? "cpuMillis" : "memoryBytes";
  return left
    .map((row) => ({ row, used: how.figuresOf?.(row)?.[figure] ?? -1 }))
    .sort((a, b) => b.used - a.used)
    .map(({ row }) => row);
}

/** The filter input. A screen has at most one. */
export function Filter({
  label,
  maxLength,
}: {
  readonly label: string;
  readonly maxLength?: number;
}) {
  const page = usePage();
  return (
    <label class="filter">
      <Icon name="find" />
      <input
        id="filter"
        aria-label={label}
        placeholder={label}
        autocomplete="off"
        spellcheck={false}
        maxLength={maxLength}
        value={page.screen.get().filter}
        onInput={(event) => update(page, { filter: event.currentTarget.value })}
      />
      <Key>/</Key>
    </label>
  );
}

export function Toggle(props: {
  readonly label: string;
  readonly of: "isProblemsOnly" | "wraps" | "hasTimes" | "hasShortcuts";
}) {
  const page = usePage();
  return (
    <label class="toggle">
      <input
        type="checkbox"
        checked={page.screen.get()[props.of]}
        onChange={(event) => update(page, { [props.of]: event.currentTarget.checked })}
      />
      {props.label}
    </label>
  );
}

export function ListTools({ children }: { readonly children?: ComponentChildren }) {
  return (
    <div class="tools">
      {children}
      <Toggle label="Problems only" of="isProblemsOnly" />
      <Filter label="Filter" />
    </div>
  );
}
