import t from "tap";
import type { RouteRequest } from "../../../src/api/server/handler.ts";
import { clusterBackupHandlers } from "../../../src/automation/cluster-backup/cluster-backup-handlers.ts";
import { automationBackupHandlers } from "../../../src/automation/cluster-backup/io/automation-backup-handlers.ts";
import { Cell } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { findAutomation } from "../../../src/model/state/automation/records.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { noObservations } from "../../../src/model/state/observations.ts";
import { applyAll, serviceSpec, template } from "../../builders.ts";
import { trustClock } from "../../trusted-clock.ts";
import { sourceSpec } from "../gitops/controller/world.ts";
import { configured, secret, spec, status, update } from "./fixtures.ts";

const caller = { params: {}, query: {}, author: "", signal: new AbortController().signal };

/** A cluster whose leader fails every backup that new settings request. */
function arrange(...commands: Command[]) {
  const state = new Cell(applyAll(commands, configured));
  async function submit(command: Command) {
    const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
    const repository = next.clusterBackup?.spec?.repository ?? "";
    const failed = {
      ...status,
      repository,
      index: next.index,
      failure: { atMs: 0, error: "timeout" },
    };
    state.set(applyAll([update({ kind: "record", status: failed })], next));
    return outcome;
  }
  const deps = {
    state,
    submit,
    observations: new Cell(noObservations),
    clock: systemClock,
    expiryClock: trustClock(systemClock),
    checkStorageSupport: async () => ({ repositories: {} }),
    readStateUpload: async () => undefined,
    findEarlierKeep: async () => ({}),
    automationCredentials: {} as never,
  };
  const change = (body: RouteRequest<"updateClusterBackup">["body"]) =>
    clusterBackupHandlers.updateClusterBackup.handle({ ...caller, body }, deps);
  return { state, deps, change };
}

t.test("settings with which the first backup fails do not replace the earlier ones", async (t) => {
  const { state, change } = arrange();
  await t.rejects(
    change({ kind: "configure", spec: { ...spec, repository: "/typo" } }),
    /settings are unchanged. timeout/,
  );
  t.strictSame(state.get().clusterBackup?.spec, spec);
  await t.rejects(change({ kind: "request" }), /not backed up. timeout/);
});

t.test("the repository and the choice of data are committed and undone together", async (t) => {
  const data = { isOn: true };
  const typo = { kind: "configure", spec: { ...spec, repository: "/typo" }, data } as const;
  for (const earlier of [[], [update({ kind: "cover", isOn: false })]]) {
    const { state, change } = arrange(...earlier);
    const before = state.get().clusterBackup?.data;
    const seen = new Set<string>();
    state.subscribe(() => {
      const { spec, data } = state.get().clusterBackup ?? {};
      seen.add(`${spec?.repository} ${data?.isOn ? "with" : "without"} data`);
    });
    await t.rejects(change(typo), /settings are unchanged/);
    t.strictSame([...seen], ["/typo with data", "/mnt/backups without data"]);
    t.strictSame(state.get().clusterBackup?.data, before);
  }
});

t.test("settings that are refused leave the choice of data alone", async (t) => {
  const { state, change } = arrange();
  const data = { isOn: true };
  const unknown = { ...spec, secret: "typo" };
  await t.rejects(change({ kind: "configure", spec: unknown, data }), /typo does not exist/);
  const rules = [{ name: "typo" }];
  await t.rejects(change({ kind: "configure", spec, data: { rules } }), /no data named typo/);
  t.equal(state.get().clusterBackup?.data, undefined);
});

t.test("an invalid setting, and a rule for unknown data, are refused", async (t) => {
  const { change } = arrange();
  await t.rejects(change({ kind: "configure", spec: { ...spec, cron: "never" } }), {
    code: "invalid",
  });
  await t.rejects(change({ kind: "cover", rules: [{ name: "typo" }] }), { code: "not_found" });
});

t.test("no data goes into a repository whose secret a service can read", async (t) => {
  const values = [{ ...secret, version: 1, target: "/key" }];
  const reader: Command = {
    kind: "put_services",
    specs: [serviceSpec({ template: template({ values }) })],
    nowMs: 0,
  };
  const cover = { kind: "cover", isOn: true } as const;
  await t.rejects(arrange(reader).change(cover), /shop\/web can read the secret/);
  await t.rejects(
    arrange(reader).change({ kind: "configure", spec, data: { isOn: true } }),
    /shop\/web can read the secret/,
  );
  await t.rejects(
    arrange(reader, update(cover)).change({ kind: "configure", spec }),
    /shop\/web can read the secret/,
  );
});

t.test("a restored source is suspended, and replaces none that exists", async (t) => {
  const { state, deps } = arrange();
  const restore = (path: string) => {
    const record = { kind: "source", name: "shop", spec: { ...sourceSpec, path } } as const;
    return automationBackupHandlers.restoreAutomation.handle({ ...caller, body: { record } }, deps);
  };
  await restore("first");
  t.strictSame(await restore("second"), { isNew: false });
  t.has(findAutomation(state.get(), "source", "shop")?.spec, { path: "first", isSuspended: true });
});
