import t from "tap";
import { assert, type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { type Cron, parseCron } from "../../../src/model/spec/cron.ts";
import { lastDueMs, nextDueMs } from "../../../src/model/spec/cron-time.ts";
import { isTimeZone } from "../../../src/model/spec/time-zone.ts";
import { freshSeed, perTier } from "../../tier.ts";

function mustParse(text: string) {
  const parsed = parseCron(text);
  if (parsed.kind === "invalid") throw new Error(parsed.message);
  return parsed.cron;
}

/** The next due times after a given time, in UTC. */
function nextDueTimes(text: string, after: string, zone = "UTC", count = 1): readonly string[] {
  const times: string[] = [];
  let timeMs = Date.parse(after);
  for (let i = 0; i < count; i += 1) {
    const next = nextDueMs(mustParse(text), zone, timeMs);
    if (next === undefined) break;
    times.push(new Date(next).toISOString().replace(":00.000Z", "Z"));
    timeMs = next;
  }
  return times;
}

const cases: readonly {
  readonly cron: string;
  readonly after: string;
  readonly zone?: string;
  readonly due: readonly string[];
}[] = [
  { cron: "* * * * *", after: "2026-01-01T00:00:00Z", due: ["2026-01-01T00:01Z"] },
  { cron: "* * * * *", after: "2026-01-01T00:00:59.999Z", due: ["2026-01-01T00:01Z"] },
  { cron: "0 3 * * *", after: "2026-01-01T03:00:00Z", due: ["2026-01-02T03:00Z"] },
  {
    cron: "*/20 8-9 * * *",
    after: "2026-01-01T00:00:00Z",
    due: ["2026-01-01T08:00Z", "2026-01-01T08:20Z", "2026-01-01T08:40Z", "2026-01-01T09:00Z"],
  },
  { cron: "5/25 0 * * *", after: "2026-01-01T00:05:00Z", due: ["2026-01-01T00:30Z"] },
  { cron: "0 0 * * mon-fri", after: "2026-01-02T00:00:00Z", due: ["2026-01-05T00:00Z"] },
  { cron: "0 0 * * 7", after: "2026-01-01T00:00:00Z", due: ["2026-01-04T00:00Z"] },
  { cron: "0 0 * JAN,jul 0", after: "2026-02-01T00:00:00Z", due: ["2026-07-05T00:00Z"] },
  { cron: "0 0 29 2 *", after: "2026-01-01T00:00:00Z", due: ["2028-02-29T00:00Z"] },
  { cron: "0 0 31 2 fri", after: "2026-01-01T00:00:00Z", due: ["2026-02-06T00:00Z"] },
  { cron: "0 0 31 */2 *", after: "2026-02-01T00:00:00Z", due: ["2026-03-31T00:00Z"] },
  // Either day field is enough once both are restricted.
  {
    cron: "0 0 13 * fri",
    after: "2026-01-08T00:00:00Z",
    due: ["2026-01-09T00:00Z", "2026-01-13T00:00Z"],
  },
  { cron: "@hourly", after: "2026-01-01T00:00:00Z", due: ["2026-01-01T01:00Z"] },
  {
    cron: "0 3 * * *",
    zone: "Europe/Berlin",
    after: "2026-01-01T00:00:00Z",
    due: ["2026-01-01T02:00Z"],
  },
  // Half an hour off, and across the date line.
  {
    cron: "0 9 * * *",
    zone: "Asia/Kolkata",
    after: "2026-06-01T00:00:00Z",
    due: ["2026-06-01T03:30Z"],
  },
  {
    cron: "0 1 * * *",
    zone: "Pacific/Kiritimati",
    after: "2026-06-01T00:00:00Z",
    due: ["2026-06-01T11:00Z"],
  },
  // On 2026-03-29 clocks in Berlin go from 2:00 to 3:00: 2:30 is due when they show 3:30.
  {
    cron: "30 2 * * *",
    zone: "Europe/Berlin",
    after: "2026-03-28T12:00:00Z",
    due: ["2026-03-29T01:30Z", "2026-03-30T00:30Z"],
  },
  {
    cron: "30 * * * *",
    zone: "Europe/Berlin",
    after: "2026-03-29T00:00:00Z",
    due: ["2026-03-29T00:30Z", "2026-03-29T01:30Z"],
  },
  // On 2026-10-25 they go back from 3:00 to 2:00: 2:30 comes twice and is due once.
  {
    cron: "30 2 * * *",
    zone: "Europe/Berlin",
    after: "2026-10-24T12:00:00Z",
    due: ["2026-10-25T00:30Z", "2026-10-26T01:30Z"],
  },
  {
    cron: "30 * * * *",
    zone: "Europe/Berlin",
    after: "2026-10-25T00:00:00Z",
    due: ["2026-10-25T00:30Z", "2026-10-25T01:30Z", "2026-10-25T02:30Z"],
  },
];

t.test("the next due time", async (t) => {
  for (const { cron, after, zone, due } of cases) {
    t.test(`of ${cron} after ${after}${zone === undefined ? "" : ` in ${zone}`}`, async (t) => {
      t.strictSame(nextDueTimes(cron, after, zone, Math.max(1, due.length)), due);
    });
  }
});

t.test("parseCron rejects an invalid schedule and names the field", async (t) => {
  const invalid: readonly (readonly [string, RegExp])[] = [
    ["* * * *", /five fields .* not 4/],
    ["0 0 3 * * *", /five fields .* not 6/],
    ["60 * * * *", /`60` is not a valid minute/],
    ["* 24 * * *", /`24` is not a valid hour/],
    ["* * 0 * *", /day of the month/],
    ["* * * 13 *", /`13` is not a valid month/],
    ["* * * * sunday", /day of the week/],
    ["5-1 * * * *", /minute/],
    ["*/0 * * * *", /minute/],
    ["1,,2 * * * *", /minute/],
    ["@reboot", /five fields/],
    ["0 0 31 2 *", /never due/],
    ["0 0 31 apr,jun,sep *", /never due/],
    ["1".repeat(500), /at most 200 characters/],
  ];
  for (const [text, message] of invalid) {
    t.match(parseCron(text), { kind: "invalid", message }, text.slice(0, 20));
  }
});

t.test("lastDueMs returns the latest due time and counts the missed ones", async (t) => {
  const at = (text: string) => Date.parse(text);
  const cron = mustParse("*/10 * * * *");
  t.strictSame(
    lastDueMs(cron, "UTC", {
      afterMs: at("2026-01-01T00:00:00Z"),
      untilMs: at("2026-01-01T00:35:00Z"),
    }),
    { dueMs: at("2026-01-01T00:30:00Z"), count: 3 },
  );
  const range = { afterMs: at("2026-01-01T00:30:00Z"), untilMs: at("2026-01-01T00:39:59Z") };
  t.equal(lastDueMs(cron, "UTC", range), undefined);
  const years = { afterMs: at("2020-01-01T00:00:00Z"), untilMs: at("2026-05-01T00:00:00Z") };
  t.match(lastDueMs(mustParse("0 0 1 1 *"), "UTC", years), { dueMs: at("2026-01-01T00:00:00Z") });
});

t.test("nothing is due after a time that no date can express", async (t) => {
  for (const afterMs of [1e16, Infinity])
    t.equal(nextDueMs(mustParse("@daily"), "Europe/Berlin", afterMs), undefined);
});

t.test("isTimeZone accepts only zones that the host knows", async (t) => {
  for (const zone of ["UTC", "Europe/Berlin", "America/New_York"]) t.ok(isTimeZone(zone), zone);
  for (const zone of ["Berlin", "", "Europe/Berlin; x", "+25:00"]) t.notOk(isTimeZone(zone), zone);
});

t.test("a zone that is accepted has due times, even if IANA does not list it", async (t) => {
  for (const [zone, hour] of [
    ["PST", "07"],
    ["US/Pacific-New", "07"],
    ["SystemV/EST5", "05"],
    ["systemv/est5edt", "04"],
    ["europe/london", "23"],
  ] as const) {
    t.ok(isTimeZone(zone), zone);
    t.strictSame(nextDueTimes("@daily", "2026-07-01T00:00Z", zone), [`2026-07-01T${hour}:00Z`]);
  }
});

/** Zones whose clocks change by half an hour, two hours or a whole day, or at midnight. */
const changingZones = [
  "Europe/Berlin",
  "Australia/Lord_Howe",
  "Antarctica/Troll",
  "Pacific/Apia",
  "America/Santiago",
  "America/Havana",
  "America/Nuuk",
];

/** Applies the rules to each wall-clock time of the five days around `middle`. */
function listDueTimes(cron: Cron, middle: Temporal.ZonedDateTime): readonly number[] {
  const times = new Set<number>();
  for (const days of [-2, -1, 0, 1, 2]) {
    const date = middle.toPlainDate().add({ days });
    if (!cron.daysOfWeek.has(date.dayOfWeek % 7)) continue;
    for (const hour of cron.hours) {
      for (const minute of cron.minutes) {
        const wall = date.toPlainDateTime({ hour, minute });
        const resolve = (disambiguation: "compatible" | "later") =>
          wall.toZonedDateTime(middle.timeZoneId, { disambiguation });
        const [first, second] = [resolve("compatible"), resolve("later")];
        const isSkipped = !first.toPlainDateTime().equals(wall);
        if (!cron.isEveryHour) times.add(first.epochMilliseconds);
        else if (!isSkipped) times.add(first.epochMilliseconds).add(second.epochMilliseconds);
      }
    }
  }
  return [...times].sort((a, b) => a - b);
}

function pick<T>(random: Random, all: readonly T[]): T {
  return all[randomBelow(random, all.length)] as T;
}

t.test("around a change of the clocks, exactly the times of the rules are due", async (t) => {
  const [first, count] = [freshSeed(), perTier({ gate: 200, full: 2_000, long: 20_000 })];
  const faults = [];
  for (let seed = first; seed < first + count; seed += 1) {
    const random = seededRandom(seed);
    const zone = pick(random, changingZones);
    const from = Temporal.PlainDate.from("2010-01-01").add({ months: randomBelow(random, 240) });
    const change = from.toZonedDateTime(zone).getTimeZoneTransition("next");
    if (change === null) continue;
    const minutes = pick(random, ["0", "30", "10,40", "15,20,59"]);
    const hours = pick(random, ["*", "*/2", "0", "2", "23", "0,23", "1-3"]);
    const text = `${minutes} ${hours} * * ${pick(random, ["*", "*", "sat", "sun"])}`;
    const cron = mustParse(text);
    const expected = listDueTimes(cron, change);
    for (const [i, dueMs] of expected.slice(1).entries()) {
      const previousMs = expected[i];
      assert(previousMs !== undefined, "each later time has a predecessor");
      for (const afterMs of [previousMs, dueMs - 1]) {
        const foundMs = nextDueMs(cron, zone, afterMs);
        if (foundMs !== dueMs) faults.push({ seed, text, zone, afterMs, dueMs, foundMs });
      }
    }
  }
  t.strictSame(faults.slice(0, 3), []);
});
