// What `skein backup` sends, asks and exits with when it changes the off-site backup.

import t from "tap";
import type { CoverageRow } from "../../../src/api/contract/cluster/cluster-backup.ts";
import { confirmShorterKeep } from "../../../src/cli/backup/confirm-shorter-keep.ts";
import { offSiteBackup } from "../../../src/cli/commands/cluster/off-site-backup.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { serviceSpec } from "../../builders.ts";
import { quietSession, serviceView } from "../views.ts";

const dayMs = 86_400_000;
const nowMs = 100 * dayMs;
const on = { to: "/repository", secret: "key" };
const spec = { ...defaultBackup, repository: on.to, secret: on.secret };
const withData = { spec, data: { isOn: true } };

/** One backup at noon of each of the last 20 days. */
const backups = Array.from({ length: 20 }, (_, day) => ({
  id: `b${day}`,
  atMs: nowMs - (19.5 - day) * dayMs,
  volume: "shop_data",
  replica: "1",
  lineage: "l",
  cluster: "c",
  siblings: [],
  isEmpty: false,
}));

function row(state: string): CoverageRow {
  const names = { name: "shop_data", volume: "shop_data", kind: "volume", namespace: "shop" };
  const lastBackup = { id: "b19", atMs: nowMs, bytes: 1 };
  return { ...names, node: "n1", state, repository: on.to, lastBackup, method: null };
}

type Settings = { readonly spec?: typeof spec; readonly data?: { readonly isOn: boolean } };

/** Without an answer, there is no terminal. */
function clusterWith(initial: Settings, { state = "backed_up", answer = "" } = {}) {
  const seen = { settings: initial, notes: "", exitCode: 0, dataBackups: 0 };
  const call = async (route: string, { body }: { readonly body: Settings }) => {
    if (route === "checkBackupSupport") return { problems: [] };
    if (route === "listVolumeBackups") return { backups };
    if (route === "listServices") return [serviceView({ spec: serviceKeeping(30) })];
    if (route === "updateClusterBackup") seen.settings = { ...seen.settings, ...body };
    return { ...seen.settings, warnings: [], coverage: [row(state)] };
  };
  async function* stream() {
    seen.dataBackups += 1;
    yield { step: "done" };
  }
  const session = quietSession({ call, stream } as unknown as Session["client"], {
    ...(answer !== "" && { ask: async () => answer }),
    now: () => nowMs,
    note: (text) => {
      seen.notes += text;
    },
    setExitCode: (code) => {
      seen.exitCode = code;
    },
  });
  return { session, seen };
}

function serviceKeeping(days: number) {
  const backup = { ...spec, keepMs: days * dayMs };
  return serviceSpec({ name: "db", volumes: { shop_data: { backup } } });
}

async function run(
  flags: Parameters<typeof offSiteBackup>[1],
  ...given: Parameters<typeof clusterWith>
) {
  const { session, seen } = clusterWith(...given);
  await offSiteBackup(session, flags);
  return seen;
}

t.test("turning backups on includes the data, unless --no-data is given", async (t) => {
  t.has(await run(on, {}), { settings: withData, dataBackups: 1 });
  t.has(await run(on, { data: { isOn: false } }), { settings: withData, dataBackups: 1 });
  t.has(await run({ ...on, data: false }, {}), {
    settings: { data: { isOn: false } },
    dataBackups: 0,
  });
});

t.test("an existing schedule without data stays so when a setting changes", async (t) => {
  for (const flags of [{ cron: "@daily" }, { ...on, to: "/other" }, { now: true }]) {
    const seen = await run(flags, { spec }, { state: "uncovered" });
    t.strictSame([seen.settings.data, seen.dataBackups, seen.exitCode], [undefined, 0, 0]);
  }
});

t.test("a backup with data fails while some is uncovered", async (t) => {
  const failure = { exitCode: 1, notes: /lacks shop_data/ };
  t.match(await run(on, {}, { state: "uncovered" }), failure);
  t.match(await run({ now: true }, withData, { state: "uncovered" }), failure);
  t.has(await run({ now: true }, withData, { state: "excluded" }), { exitCode: 0 });
});

t.test("turning backups on again backs up the data that has no good backup", async (t) => {
  for (const state of ["pending", "failing"])
    t.has(await run(on, withData, { state }), { dataBackups: 1 }, state);
  t.has(await run(on, withData), { dataBackups: 0 });
});

const preview =
  /kept for 7 days instead of 30 days.\n {2}shop_data: 12 of 20 backups will be deleted, from 1970-03-22\S+ to 1970-04-02/;

t.test("a shorter --keep shows what expires, and needs an answer or --yes", async (t) => {
  const shortened = { settings: { spec: { keepMs: 7 * dayMs } } };
  for (const [answer, error] of [
    ["", { code: "usage", message: preview }],
    ["n", { code: "interrupted" }],
  ] as const) {
    const { session, seen } = clusterWith(withData, { answer });
    await t.rejects(offSiteBackup(session, { keep: "7d" }), error);
    t.equal(seen.settings, withData);
  }
  t.match(await run({ keep: "7d" }, withData, { answer: "y" }), { ...shortened, notes: preview });
  t.has(await run({ keep: "7d", yes: true }, withData), shortened);
  t.has(await run({ keep: "90d" }, withData), { settings: { spec: { keepMs: 90 * dayMs } } });
});

t.test("a deploy asks before it shortens the retention of a volume", async (t) => {
  const { session, seen } = clusterWith({}, { answer: "n" });
  await confirmShorterKeep(session, "shop", [serviceKeeping(90)]);
  t.equal(seen.notes, "");
  await t.rejects(confirmShorterKeep(session, "shop", [serviceKeeping(7)]), {
    code: "interrupted",
  });
  t.match(seen.notes, preview);
});
