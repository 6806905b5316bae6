import t from "tap";
import {
  bytesLiteral,
  durationLiteral,
  formatBytes,
  formatBytesCompact,
  formatDuration,
  formatDurationCompact,
  parseBytes,
  parseDuration,
} from "../../src/lib/units.ts";

t.test("parseDuration adds up units, and has no upper limit", async (t) => {
  for (const text of ["1h30m", "1.5h", "90m", "30m1h", "5399s1000ms"]) {
    t.equal(parseDuration(text), 5_400_000, text);
  }
  t.equal(parseDuration("520w10d"), 3_650 * 86_400_000);
  for (const text of ["1h30", "1h 30m", "1H", ".5h", "1.2.3s", "1min", "1h\n"]) {
    t.equal(parseDuration(text), undefined, JSON.stringify(text));
  }
});

t.test("literals keep their spelling and parse back exactly", async (t) => {
  for (const text of ["0s", "1500ms", "5400s"])
    t.equal(durationLiteral(parseDuration(text) ?? -1), text);
  for (const text of ["1025b", "3K", "1536M", "1024G"])
    t.equal(bytesLiteral(parseBytes(text) ?? -1), text);
});

t.test("a size has the same unit in a sentence and in a table", async (t) => {
  const cases = [
    [0, "0 B", "0B"],
    [1_023, "1023 B", "1023B"],
    [2 ** 20 - 1, "1 MiB", "1M"],
    [182.4 * 2 ** 20, "182.4 MiB", "182M"],
    [15.5 * 2 ** 30, "15.5 GiB", "15.5G"],
    [-(2 ** 30), "-1 GiB", "-1G"],
    [2 ** 51, "2048 TiB", "2048T"],
  ] as const;
  for (const [bytes, ...texts] of cases)
    t.strictSame([formatBytes(bytes), formatBytesCompact(bytes)], texts);
});

t.test("a duration has the same unit in a sentence and in a table", async (t) => {
  const cases = [
    [2_400, "2.4 s", "2s"],
    [119_000, "119 s", "119s"],
    [120_000, "2 min", "2m"],
    [47 * 3_600_000, "47 h", "47h"],
    [48 * 3_600_000, "2 days", "2d"],
  ] as const;
  for (const [ms, ...texts] of cases)
    t.strictSame([formatDuration(ms), formatDurationCompact(ms)], texts);
});
