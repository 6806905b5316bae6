import t from "tap";
import { parseAtFlag, parseTimeFlag } from "../../../src/cli/output/parse-time.ts";
import { formatLocalTime } from "../../../src/lib/format-time.ts";

// Local time, in any time zone.
const now = new Date(2026, 0, 31, 14, 5, 0).getTime();
const minuteMs = 60_000;

t.test("a past time can be relative, a time of day or RFC 3339", async (t) => {
  t.equal(parseTimeFlag("--at", "-10m", now), now - 10 * minuteMs);
  t.equal(parseTimeFlag("--at", "-1h30m", now), now - 90 * minuteMs);
  t.equal(parseTimeFlag("--since", "1h30m", now), now - 90 * minuteMs);
  t.equal(parseTimeFlag("--at", "14:00", now), now - 5 * minuteMs);
  t.equal(parseTimeFlag("--at", "14:04:30", now), now - minuteMs / 2);
  const yesterday = new Date(2026, 0, 30, 14, 6, 0).getTime();
  t.equal(parseTimeFlag("--at", "14:06", now), yesterday, "a future time of day means yesterday");
  t.equal(parseTimeFlag("--at", "2026-01-31T13:05:00+01:00", now), Date.UTC(2026, 0, 31, 12, 5));
  t.equal(parseTimeFlag("--at", "yesterday 14:06", now), yesterday);
  t.equal(parseTimeFlag("--at", "2 hours ago", now), now - 120 * minuteMs);
  t.equal(parseTimeFlag("--at", "2026-01-05 9:30", now), new Date(2026, 0, 5, 9, 30).getTime());
  t.equal(parseTimeFlag("--at", "2026-01-31 13:05:00+01:00", now), Date.UTC(2026, 0, 31, 12, 5));
  for (const wrong of [
    "2026-02-30T10:00:00Z",
    "101000000d",
    "2026-02-30 10:00",
    "2 months ago",
    "soon",
    "25:00",
    "14:60",
    "-10",
    "2026-01-31",
    "2026-13-01T00:00:00Z",
    "",
  ]) {
    t.throws(() => parseTimeFlag("--at", wrong, now), { code: "usage" }, `"${wrong}"`);
  }
});

t.test("times are shown in local time, older ones with their date", async (t) => {
  t.equal(formatLocalTime(new Date(now).toISOString(), now + minuteMs), "14:05:00");
  t.equal(formatLocalTime(new Date(now).toISOString(), now + 86_400_000), "2026-01-31 14:05:00");
});

t.test("--at takes an age, and refuses a time in the future", async (t) => {
  t.equal(parseAtFlag("2h", now), now - 120 * minuteMs);
  t.throws(() => parseAtFlag("today 14:06", now), /in the future/);
});
