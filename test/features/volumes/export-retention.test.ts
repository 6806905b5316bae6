import t from "tap";
import {
  type ExportArchive,
  expiredArchives,
} from "../../../src/features/volumes/export-retention.ts";

// An export is its lineage and size. Size 0 is empty; no letter is an archive of version 0.2.
const cases = [
  ["steady data keeps the newest", "a10 a11 a12 a9", "a12 a9"],
  ["a new lineage spares the earlier ones", "a10 a11 b12 b13 b14 c15", "a10 a11 b13 b14 c15"],
  ["archives without a lineage are rotated out", "10 11 a12 a13", "a12 a13"],
  ["a later lineage spares archives without one", "10 a11 b12 b13", "10 a11 b12 b13"],
  ["the archive before the data was emptied is kept", "a10 a11 a0 a0 a0 a0", "a11 a0 a0 a0"],
  [
    "the archive before the data was reinitialized is kept",
    "a90 a10 a50 a95 a99",
    "a90 a10 a95 a99",
  ],
  ["repeated drops are bounded", "a11 a0 a12 a0 a13 a0 a14 a0", "a12 a0 a13 a0 a14 a0"],
] as const;

for (const [name, exports, remaining] of cases) {
  t.test(`rotation: ${name}`, async (t) => {
    let archives: (ExportArchive & { readonly text: string })[] = [];
    for (const text of exports.split(" ")) {
      const size = Number(text.replace(/\D/, ""));
      archives.unshift({
        text,
        lineage: /\D/.exec(text)?.[0],
        isEmpty: size === 0,
        bytes: size || 8,
      });
      const expired = expiredArchives(archives, 2);
      archives = archives.filter((each) => !expired.includes(each));
    }
    t.equal(
      archives
        .map(({ text }) => text)
        .reverse()
        .join(" "),
      remaining,
    );
  });
}
