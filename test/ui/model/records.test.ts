// What the UIs offer and show of releases and revisions, from the views of a real state.

import t from "tap";
import type { AuditRecordView, EventView } from "../../../src/api/contract/index.ts";
import { historyView } from "../../../src/api/views/history-view.ts";
import { releaseViews } from "../../../src/api/views/release-view.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { prepareConfirmation } from "../../../src/ui/model/confirmations.ts";
import {
  describeEvent,
  describeRelease,
  describeRemoval,
  isReleaseOffered,
  isRevisionOffered,
  listChangedMembers,
  listHistoryEntries,
  listSuspectMembers,
  routeToObject,
} from "../../../src/ui/model/index.ts";
import { FakeProject } from "../../scheduler/fake-project.ts";
import { mirrorOf, put, ScriptedDaemon, service } from "./rows.ts";

const { signal } = new AbortController();
const key = serviceKey("shop", "web");

function deploy(...versions: readonly string[]) {
  const shop = new FakeProject();
  for (const web of versions) shop.deploy({ web });
  const history = (options = {}) => {
    const web = shop.state.services.get(key);
    assert(web !== undefined, "web exists");
    return historyView(shop.state, web, options);
  };
  const submit = (command: Parameters<FakeProject["submit"]>[0]) => {
    shop.submit(command);
    shop.run(90_000);
  };
  const rollBackTo = (revision: number) =>
    submit({ kind: "roll_back_service", service: key, revision, nowMs: shop.now });
  const listUndone = () =>
    history()
      .filter((each) => each.wasRolledBack)
      .map((each) => each.revision);
  return { shop, history, submit, rollBackTo, listUndone };
}

t.test(
  "a revision that was rolled back is not the next default, even after a restart",
  async (t) => {
    const { shop, history, submit, rollBackTo, listUndone } = deploy("web:1", "web:2");
    submit({ kind: "steer_service", service: key, action: "restart", nowMs: shop.now });
    rollBackTo(1);
    t.strictSame(listUndone(), [3, 2]);
    const daemon = new ScriptedDaemon();
    daemon.responses["serviceHistory"] = history();
    const mirror = mirrorOf({ services: put(service("web", { revision: 4 })) });
    const context = { client: daemon.client, mirror, signal };
    await t.rejects(
      prepareConfirmation({ kind: "rollback", service: key }, context),
      /no earlier revision.*was rolled back/,
    );
    const { effect } = await prepareConfirmation(
      { kind: "rollback", service: key, revision: 3 },
      context,
    );
    t.has(effect[0], {
      tone: "warning",
      text: "Revision 3 was rolled back before, so it may be faulty.",
    });
    rollBackTo(3);
    t.strictSame(listUndone(), [], "going forward again does not blame the old version");
  },
);

t.test("only releases that succeeded, differ and were not rolled back are offered", async (t) => {
  const { shop, history } = deploy("web:1", "web:2", "web:bad", "web:4");
  const releases = () => releaseViews(shop.state, "shop");
  const offered = () =>
    releases()
      .filter(isReleaseOffered)
      .map(({ number }) => number);
  t.strictSame(offered(), [2, 1]);
  t.notOk(history().some((each) => each.hasFailed && isRevisionOffered(each)));
  const [, failed] = releases();
  assert(failed !== undefined, "release 3 exists");
  t.has(listSuspectMembers(failed)[0], { name: "web", revision: 3 });
  t.strictSame(failed.services[0]?.fields, [
    { field: "image", kind: "changed", before: "web:2", after: "web:bad" },
  ]);
  shop.rollBack();
  t.strictSame(offered(), [1]);
  t.equal(releases().map(describeRelease)[1]?.text, "succeeded; rolled back later");
});

t.test(
  "the rollback of a release is refused if the project has changed since its preview",
  async (t) => {
    const daemon = new ScriptedDaemon();
    const plan = (detail: string) => ({
      changes: [{ name: "web", details: [detail] }],
      databases: [{ name: "db", revision: 1 }],
      removed: [],
    });
    daemon.responses["rollBackProject"] = plan("image web:2 -> web:1");
    const { effect, perform } = await prepareConfirmation(
      { kind: "rollback_release", namespace: "shop", release: 1 },
      { client: daemon.client, mirror: mirrorOf({}), signal },
    );
    t.match(
      effect.map(({ text }) => text).join(),
      /web: image web:2 -> web:1,the database db stays/,
    );
    daemon.responses["rollBackProject"] = plan("image web:3 -> web:1");
    await t.rejects(perform(signal), /changed since the preview/);
    const preview = { to: 1, dryRun: true };
    t.strictSame(
      daemon.requests("rollBackProject").map(({ body }) => body),
      [preview, preview],
    );
  },
);

t.test("masked values show that a password has changed, and not how", async (t) => {
  const version = (number: number) =>
    `web:1 environment: {MODE: m${number}, DB_PASSWORD: hunter${number}, URL: "db://u:hunter${number}@h${number}"}`;
  const [newest] = deploy(version(1), version(2)).history({ hasValues: true, hidesSecrets: true });
  t.match(newest?.changes.join(), "environment MODE m1 -> m2");
  t.match(newest?.changes.join(), "environment DB_PASSWORD changed");
  t.notMatch(JSON.stringify(newest), "hunter");
});

t.test(
  "a history has the authors and the scaling of this service, not of a namesake",
  async (t) => {
    const revisions = deploy("web:1").history();
    const index = revisions[0]?.index ?? 0;
    const record = (action: string, at: number | null, tokenName: string) =>
      ({ action, index: at, by: { tokenId: "id", tokenName } }) as AuditRecordView;
    const records = [
      record("rm", index - 1, "old"),
      record("up", index, "ci"),
      record("exec", null, "eve"),
      record("scale", index + 5, "bob"),
    ];
    t.strictSame(
      listHistoryEntries(revisions, records).map(
        (each) => `${each.record?.action ?? "revision"} by ${each.author}`,
      ),
      ["scale by bob (id)", "revision by ci (id)"],
    );
  },
);

t.test("an event names its actor, and that of a release leads to its project", async (t) => {
  const by = { tokenId: null, tokenName: null, from: null, node: "n2" };
  t.equal(
    describeEvent({ message: "Revision 2: image changed", by } as EventView),
    "Revision 2: image changed. By a local user on n2.",
  );
  t.strictSame(routeToObject("release/shop/2"), { kind: "services", namespace: "shop" });
});

t.test("an orphan that could not return is listed once, and not as removed", async (t) => {
  const shop = new FakeProject();
  shop.deploy({ db: "db:1", web: "web:1" });
  const [first] = releaseViews(shop.state, "shop");
  assert(first !== undefined, "the deploy is a release");
  const release = { ...first, removed: ["db"], outcome: "rolled_back" as const };
  const names = listChangedMembers(release).map(({ name }) => name);
  t.strictSame([names, describeRemoval(release)], [["web"], "was to be removed"]);
});
