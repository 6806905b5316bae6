import t from "tap";
import { formatDuration } from "../../../src/lib/units.ts";
import { clockWarnings } from "../../../src/node/report/clock-warning.ts";

t.test("the warning gives the size and direction of the skew", async (t) => {
  t.strictSame(clockWarnings(29_000), []);
  t.match(clockWarnings(8 * 3_600_000)[0]?.message, /8 h ahead of the other nodes.*NTP/);
  t.match(clockWarnings(-95_000)[0]?.message, /95 s behind the other nodes/);
});

t.test("formatDuration uses the largest unit that fits twice", async (t) => {
  const texts = [2_540, 90_400, 30 * 60_000, 47 * 3_600_000, -48 * 3_600_000].map(formatDuration);
  t.strictSame(texts, ["2.5 s", "90 s", "30 min", "47 h", "2 days"]);
});
