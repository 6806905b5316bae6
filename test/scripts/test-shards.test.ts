import { join } from "node:path";
import t from "tap";
import { readArguments, resultsDirectory } from "../../scripts/test-arguments.ts";
import { planJobs } from "../../scripts/test-plan.ts";
import { selectShard, sortByDuration } from "../../scripts/test-shards.ts";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";

t.test("shards divide the jobs exactly, and differ by at most the longest job", async (t) => {
  for (let seed = 1; seed <= 30; seed += 1) {
    const random = seededRandom(seed);
    const files = Array.from({ length: randomBelow(random, 40) }, (_, n) => `${n}.full.test.ts`);
    const durations = new Map(files.map((file) => [file, randomBelow(random, 30) ** 2]));
    const count = 1 + randomBelow(random, 5);
    const shards = Array.from({ length: count }, (_, index) => {
      const jobs = selectShard(planJobs(files, "full"), `${index + 1}/${count}`, durations);
      return jobs?.flatMap((job) => job.files) ?? [];
    });
    t.strictSame(shards.flat().sort(), files.toSorted(), `seed ${seed}`);
    const loads = shards.map((own) => own.reduce((ms, file) => ms + (durations.get(file) ?? 0), 0));
    t.ok(Math.max(...loads) - Math.min(...loads) <= Math.max(0, ...durations.values()));
  }
  for (const shard of ["0/3", "4/3", "1/0", "2"]) {
    t.equal(selectShard([], shard, new Map()), undefined, shard);
  }
});

t.test("the longest job starts first, and an unknown one is judged by its tier", async (t) => {
  const files = ["a.full.test.ts", "b.full.test.ts", "c.long.test.ts"];
  const durations = new Map([
    ["a.full.test.ts", 10],
    ["b.full.test.ts", 1e7],
  ]);
  t.strictSame(
    sortByDuration(planJobs(files, "long"), durations).map(({ name }) => name),
    ["b.full.test.ts", "c.long.test.ts", "a.full.test.ts"],
  );
});

t.test("shards take their durations only from a copy of the record", async (t) => {
  const files = ["test/fuzz/manifest.test.ts", "test/sim/planted.test.ts", "test/until.test.ts"];
  const lines = files.map((file, index) => JSON.stringify({ file, tookMs: index === 1 ? 900 : 1 }));
  const directory = t.testdir({ copy: lines.join("\n") });
  const firstShard = (durations: string) =>
    readArguments(["--shard=1/2", `--durations=${durations}`, ...files]).jobs;
  t.strictSame(
    firstShard(join(directory, "copy")).flatMap((job) => job.files),
    [files[1]],
  );
  t.throws(() => firstShard(join(resultsDirectory, "full.jsonl")), /the same copy/);
  t.throws(() => firstShard(join(directory, "missing")), /has no results/);
});
