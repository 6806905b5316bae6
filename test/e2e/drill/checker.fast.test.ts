import t from "tap";
import { Checker, type Observation, type Period } from "./checker.ts";
import { costs } from "./costs.ts";
import { floatingAddress } from "./release.ts";

const helm = { format: "helm", via: "m1" } as const;
const workload = { format: "helm", component: "web" } as const;
const alert = { reason: "no_place", object: "service/helm/web", namespace: "helm", cause: "" };

/** Returns the first violation. */
function judge(periods: readonly Period[], ...observations: readonly Observation[]) {
  const checker = new Checker(0);
  checker.periods.push(...periods);
  return observations.map((seen) => checker.check(seen)).find(Boolean);
}

function failedAt(atMs: number, message = "closed") {
  return { atMs, failure: { message, openedMs: atMs, closedMs: atMs + 10 } };
}

const drain: Period = {
  kind: "cost",
  cost: costs["draining a node"],
  affected: ["helm"],
  fromMs: 0,
};

const down: Period = { ...drain, cost: costs["removing an application"] };

t.test(
  "the removal of an application excuses its failed requests, and a drain does not",
  async (t) => {
    const failure = { kind: "request", ...helm, ...failedAt(1, "404") } as const;
    t.equal(judge([down], failure), undefined);
    t.match(judge([down], { ...failure, format: "compose" }), /request to compose/);
    t.match(judge([drain], { kind: "request", ...helm, ...failedAt(1, "503") }), /request.*503/);
  },
);

t.test(
  "a database may pause only for an operation that affects it, and not for long",
  async (t) => {
    const failure = { kind: "commit", ...helm, ...failedAt(5_000, "closed") } as const;
    t.equal(judge([drain], failure), undefined);
    t.match(judge([drain], { ...failure, format: "compose" }), /a commit to compose/);
    t.match(judge([{ ...drain, untilMs: 4_000 }], failure), /a commit to helm/);
    t.match(judge([drain], { ...failure, ...failedAt(100_000) }), /failed for 100000 ms/);
  },
);

t.test(
  "a move of the address excuses only connections that were open at one instant",
  async (t) => {
    const move = (): Period[] => [{ kind: "address move", fromMs: 0 }];
    const reset = { kind: "request", ...helm, via: floatingAddress, ...failedAt(5_000) } as const;
    t.equal(judge(move(), reset, { ...reset, ...failedAt(5_005) }), undefined);
    t.match(judge(move(), reset, { ...reset, ...failedAt(7_000) }), /a request/);
    t.match(judge(move(), { ...reset, failure: { ...reset.failure, status: 503 } }), /a request/);
    t.match(judge(move(), { ...reset, via: "m1" }), /a request/);
    t.match(judge([], reset), /a request/);
  },
);

t.test("a power loss excuses failed requests only in its first seconds", async (t) => {
  const loss: Period = { ...drain, cost: costs["losing a node"] };
  t.equal(judge([loss], { kind: "request", ...helm, ...failedAt(5_000) }), undefined);
  t.match(judge([loss], { kind: "request", ...helm, ...failedAt(20_000) }), /a request/);
});

t.test("a row must be there once it is acknowledged", async (t) => {
  const commit = { kind: "commit", ...helm, atMs: 1, row: { id: 7, atMs: 3 } } as const;
  const rows = (atMs: number, ids: number[]) =>
    ({ kind: "rows", ...helm, atMs, ids: new Set(ids) }) as const;
  t.equal(judge([drain], commit, rows(2, []), rows(4, [7])), undefined);
  t.match(judge([drain], commit, rows(4, [])), /lost 1 acknowledged/);
});

t.test("a restore may lose only the rows since its backup", async (t) => {
  const checker = new Checker(0);
  for (const id of [1, 3])
    checker.check({ kind: "commit", ...helm, atMs: id, row: { id, atMs: id } });
  checker.forgetRowsSince("helm", 2);
  t.equal(checker.check({ kind: "rows", ...helm, atMs: 4, ids: new Set([1]) }), undefined);
  t.match(checker.check({ kind: "rows", ...helm, atMs: 4, ids: new Set() }), /from id 1/);
});

t.test("an alert needs a cause, and a reported mistake keeps its alert", async (t) => {
  const broken: Period[] = [
    { kind: "may alert", workload, fromMs: 0 },
    { kind: "must alert", workload, fromMs: 0 },
  ];
  const view = { kind: "alerts", via: "m1", atMs: 1, alerts: [alert] } as const;
  t.equal(judge(broken, view), undefined);
  t.match(judge([drain], view), /m1 has the alert no_place/);
  t.match(judge(broken, { ...view, alerts: [] }), /m1 has no alert/);
  t.match(judge(broken, { kind: "notifications", atMs: 60_000, alerts: [] }), /receiver has no/);
});

t.test("copies and backups stay as declared", async (t) => {
  const backup = { repository: "", lastAt: new Date(0).toISOString(), isOverdue: false };
  const volume = { state: "protected", desiredCopies: 2, copiesInSync: 2, backup };
  const view = (changes: object, atMs = 1): Observation => {
    const volumes = ["compose", "helm"].map((format) => ({
      ...volume,
      name: `${format}_data`,
      namespace: format,
      ...changes,
    }));
    return { kind: "volumes", via: "m1", atMs, volumes };
  };
  t.equal(judge([drain], view({ copiesInSync: 1 })), undefined);
  t.match(judge([], view({ copiesInSync: 1 })), /1 of 2 copies/);
  t.match(judge([drain], view({ desiredCopies: 1 })), /lost its declared/);
  t.match(judge([drain], view({ backup: undefined })), /lost its declared/);
  t.match(
    judge([{ ...down, affected: ["compose", "helm"] }], view({ backup: undefined })),
    /lost its declared/,
  );
  t.match(judge([drain], view({}, 600_000)), /no backup for/);
});
