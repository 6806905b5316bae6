import t from "tap";
import {
  acknowledge,
  dueNotices,
  matchesFilters,
  recordChanges,
} from "../../../src/features/notifications/outbox.ts";
import type { OutboxEntry, PublicAlert } from "../../../src/model/state/automation/receiver.ts";
import { publicAlert } from "./alerts.ts";

type Outbox = readonly OutboxEntry[];

const web = publicAlert("web");
const warning = publicAlert("web", { severity: "warning" });
const fire = (outbox: Outbox, ...firing: PublicAlert[]) =>
  recordChanges(outbox, { firing, ended: new Map() });
const end = (outbox: Outbox) => recordChanges(outbox, { firing: [], ended: new Map([["web", 9]]) });
const deliver = (outbox: Outbox) => acknowledge(outbox, dueNotices(outbox));

t.test("an alert that ends before its delivery is sent as firing, then as resolved", async (t) => {
  const outbox = end(fire([], web));
  t.strictSame(dueNotices(outbox), [web]);
  t.strictSame(dueNotices(deliver(outbox)), [{ ...web, endedMs: 9 }]);
  t.strictSame(deliver(deliver(outbox)), []);
});

t.test("an open alert changes only when it becomes more severe", async (t) => {
  const sent = deliver(fire([], web));
  t.strictSame(fire(sent, { ...warning, summary: "Other." }), sent);
  t.strictSame(dueNotices(fire(deliver(fire([], warning)), web)), [web]);
});

t.test("an alert that returns or worsens during a delivery stays due", async (t) => {
  for (const outbox of [end(deliver(fire([], web))), fire([], warning)])
    t.strictSame(dueNotices(acknowledge(fire(outbox, web), dueNotices(outbox))), [web]);
});

t.test(
  "a flood of warnings is cut off with one alert, and leaves room for a broken one",
  async (t) => {
    const flood = Array.from({ length: 500 }, (_, i) => ({ ...warning, id: `w${i}` }));
    const full = deliver(fire([], ...flood));
    t.equal(full.length, 101);
    t.equal(full.at(-1)?.reason, "too_many_alerts");
    t.strictSame(dueNotices(fire(full, web, ...flood)), [web]);
  },
);

t.test("filters select by severity and namespace", async (t) => {
  const alerts = [web, warning, { ...web, namespace: "blog" }, { ...web, namespace: null }];
  const select = (filters: object) =>
    alerts.map((alert) =>
      matchesFilters({ format: "json", severity: "warning", ...filters }, alert),
    );
  t.strictSame(select({ severity: "broken" }), [true, false, true, true]);
  t.strictSame(select({ namespaces: ["shop"] }), [true, true, false, false]);
});

t.test("a flood of one warning leaves room for other warnings", async (t) => {
  const flood = Array.from({ length: 500 }, (_, i) => ({ ...warning, id: `w${i}` }));
  const backup = { ...warning, reason: "backup_failed" };
  t.strictSame(dueNotices(fire(deliver(fire([], ...flood)), ...flood, backup)), [backup]);
  t.equal(fire([], ...flood.map((each) => ({ ...each, reason: each.id }))).length, 151);
});
