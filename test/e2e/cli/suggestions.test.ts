import t from "tap";
import { runIsolated, whyNoTestbed } from "../../printed/isolated.ts";
import { type KindCheck, type KindResult, kinds } from "../../printed/kinds.ts";
import { isLong } from "../../tier.ts";

/**
 * `SKEIN_KINDS=PATTERN` selects target kinds. `--long` uses all kinds, and also runs the exact
 * aliases to check the suggestions in their errors.
 */

const timeout = 600_000;
t.setTimeout(timeout);

const only = new RegExp(
  process.env["SKEIN_KINDS"] ?? (isLong ? "" : "^(job|sidecar|stopped|task)$"),
);
const checks = (Object.keys(kinds) as KindCheck["kind"][])
  .filter((kind) => only.test(kind))
  .map((kind): KindCheck => ({ kind, includesExact: isLong }));

/** One required suggestion per kind, so that the test fails if nothing is suggested. */
const expected: Readonly<Record<string, string | undefined>> = {
  replicated: "skein --here stop web",
  global: "skein --here stop web",
  stopped: "skein start shop/web",
  ended: "skein --here start fetch",
  job: "skein job run shop/migrate",
  "job that runs": "skein rm shop/slow",
  "scheduled job": "skein cron suspend shop/backup",
  asleep: "skein --here stop web",
  sidecar: "skein --here logs -f side",
  task: "skein stop shop/web",
  "task of a job": "skein job run shop/migrate",
  "unknown name": "skein ls",
};

t.test(
  "the command suggested for an alias works for every kind of target",
  { skip: whyNoTestbed(), timeout },
  async (t) => {
    // Changes mostly wait, so spread them over several clusters.
    const shares = Map.groupBy(checks, (_, index) => index % 4).values();
    const results = await Promise.all(
      shares.map((some) => runIsolated<KindResult>("kinds-in-memory.ts", some)),
    );
    for (const { kind, aliases, suggestions, problems } of results.flat()) {
      t.strictSame(problems, [], `${kind}: ${aliases} aliases, ${suggestions.length} suggestions`);
      t.ok(suggestions.includes(expected[kind] ?? ""), `among them: ${expected[kind]}`, {
        suggestions,
      });
    }
  },
);
