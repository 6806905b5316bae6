import t from "tap";
import { runIsolated, whyNoStage } from "../../printed/isolated.ts";
import { type Crossed, type Crossing, kinds } from "../../printed/kinds.ts";
import { isLong } from "../../tier.ts";

/**
 * `SKEIN_KINDS=PATTERN`: only such kinds. `--long` takes all kinds, and adds the habits that are
 * run, for what their refusals offer.
 */

const timeout = 600_000;
t.setTimeout(timeout);

const only = new RegExp(
  process.env["SKEIN_KINDS"] ?? (isLong ? "" : "^(job|companion|stopped|task)$"),
);
const crossings = (Object.keys(kinds) as Crossing["kind"][])
  .filter((kind) => only.test(kind))
  .map((kind) => ({ kind, withRunRows: isLong }));

/** Of each kind, one that has to be among them: to offer nothing would never fail. */
const expected: Readonly<Record<string, string | undefined>> = {
  replicated: "skein --here stop web",
  global: "skein --here stop web",
  stopped: "skein start shop/web",
  ended: "skein --here start fetch",
  job: "skein job run shop/migrate",
  "job that runs": "skein rm shop/slow",
  "scheduled job": "skein cron suspend shop/backup",
  asleep: "skein --here stop web",
  companion: "skein --here logs -f side",
  task: "skein stop shop/web",
  "task of a job": "skein job run shop/migrate",
  "unknown name": "skein ls",
};

t.test(
  "what is offered for a habit works, whatever its name stands for",
  { skip: whyNoStage(), timeout },
  async (t) => {
    // A change is mostly waited for, so several clusters share them.
    const shares = Map.groupBy(crossings, (_, index) => index % 4).values();
    const results = await Promise.all(
      shares.map((some) => runIsolated<Crossed>("kinds-in-memory.ts", some)),
    );
    for (const { kind, habits, offers, problems } of results.flat()) {
      t.strictSame(problems, [], `${kind}: ${habits} habits, ${offers.length} offers`);
      t.ok(offers.includes(expected[kind] ?? ""), `among them: ${expected[kind]}`, { offers });
    }
  },
);
