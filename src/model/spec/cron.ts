/**
 * A parsed five-field cron expression: minute, hour, day of the month, month, day of the week. As
 * in Vixie cron, if both day fields are restricted, a day is due when either matches.
 */
export type Cron = {
  readonly minutes: readonly number[];
  readonly hours: readonly number[];
  readonly daysOfMonth: ReadonlySet<number>;
  readonly months: ReadonlySet<number>;
  readonly daysOfWeek: ReadonlySet<number>;
  /** Whether the field starts with `*`. If either does, a day must match both day fields. */
  readonly isAnyDayOfMonth: boolean;
  readonly isAnyDayOfWeek: boolean;
  /** Whether the schedule follows elapsed time, so that an hour repeated by DST is due twice. */
  readonly isEveryHour: boolean;
};

export type ParsedCron =
  | { readonly kind: "valid"; readonly cron: Cron }
  | { readonly kind: "invalid"; readonly message: string };

type Field = {
  readonly name: string;
  readonly first: number;
  readonly last: number;
  readonly names: readonly string[];
};

const months = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");
const weekdays = "sun mon tue wed thu fri sat".split(" ");

const fields: readonly Field[] = [
  { name: "minute", first: 0, last: 59, names: [] },
  { name: "hour", first: 0, last: 23, names: [] },
  { name: "day of the month", first: 1, last: 31, names: [] },
  { name: "month", first: 1, last: 12, names: months },
  { name: "day of the week", first: 0, last: 7, names: weekdays },
];

const macros: Readonly<Record<string, string>> = {
  "@yearly": "0 0 1 1 *",
  "@annually": "0 0 1 1 *",
  "@monthly": "0 0 1 * *",
  "@weekly": "0 0 * * 0",
  "@daily": "0 0 * * *",
  "@midnight": "0 0 * * *",
  "@hourly": "0 * * * *",
};

/** Days per month in a leap year. */
const monthLengths = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

const maxTextLength = 200;

/**
 * Parses expressions such as `0 3 * * mon-fri`: lists, ranges, steps, names, and macros like
 * `@daily`.
 */
export function parseCron(text: string): ParsedCron {
  if (text.length > maxTextLength)
    return {
      kind: "invalid",
      message: `a schedule must be at most ${maxTextLength} characters long`,
    };
  const name = text.trim().toLowerCase();
  const parts = ((Object.hasOwn(macros, name) && macros[name]) || text).trim().split(/\s+/);
  if (parts.length !== fields.length) {
    const message = `a schedule needs five fields (minute, hour, day of the month, month, day of the week), not ${parts.length}`;
    return { kind: "invalid", message };
  }
  const values: number[][] = [];
  for (const [i, field] of fields.entries()) {
    const part = parts[i] ?? "";
    const read = readField(part.toLowerCase(), field);
    if (read === undefined) {
      const message = `\`${part}\` is not a valid ${field.name}: use \`*\`, or numbers from ${field.first} to ${field.last} with \`,\`, \`-\` and \`/\``;
      return { kind: "invalid", message };
    }
    values.push([...new Set(read)].sort((a, b) => a - b));
  }
  const [minutes = [], hours = [], days = [], monthsOfYear = [], weekdaysOfWeek = []] = values;
  const cron: Cron = {
    minutes,
    hours,
    daysOfMonth: new Set(days),
    months: new Set(monthsOfYear),
    daysOfWeek: new Set(weekdaysOfWeek.map((day) => day % 7)),
    isAnyDayOfMonth: (parts[2] ?? "").startsWith("*"),
    isAnyDayOfWeek: (parts[4] ?? "").startsWith("*"),
    isEveryHour: (parts[1] ?? "").startsWith("*"),
  };
  if (hasDueDay(cron)) return { kind: "valid", cron };
  return { kind: "invalid", message: "the schedule is never due: none of its months has that day" };
}

/** Whether any date matches, unlike 31 February. Every weekday occurs in every month. */
function hasDueDay(cron: Cron): boolean {
  if (!cron.isAnyDayOfWeek) return true;
  const firstDay = Math.min(...cron.daysOfMonth);
  return [...cron.months].some((month) => firstDay <= (monthLengths[month - 1] ?? 0));
}

function readField(text: string, field: Field): readonly number[] | undefined {
  const values: number[] = [];
  for (const item of text.split(",")) {
    const [range = "", step, ...rest] = item.split("/");
    const stride = step === undefined ? 1 : readNumber(step, { ...field, first: 1, names: [] });
    const bounds = readBounds(range, field, step !== undefined);
    if (bounds === undefined || stride === undefined || rest.length > 0) return undefined;
    for (let value = bounds.first; value <= bounds.last; value += stride) values.push(value);
  }
  return values;
}

function readBounds(
  text: string,
  field: Field,
  hasStep: boolean,
): { readonly first: number; readonly last: number } | undefined {
  if (text === "*") return field;
  const [low = "", high, ...rest] = text.split("-");
  const first = readNumber(low, field);
  // `5/10` means every 10, starting at 5.
  const last = high === undefined ? (hasStep ? field.last : first) : readNumber(high, field);
  if (first === undefined || last === undefined || last < first || rest.length > 0) {
    return undefined;
  }
  return { first, last };
}

function readNumber(text: string, { first, last, names }: Field): number | undefined {
  const word = names.indexOf(text);
  if (word >= 0) return word + first;
  if (!/^\d{1,2}$/.test(text)) return undefined;
  const value = Number(text);
  return value >= first && value <= last ? value : undefined;
}
