import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { confirmClientsStopped } from "../../../src/cli/commands/storage/database-clients.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { parseValid } from "../../compose/parse.ts";
import { quietSession, serviceView } from "../views.ts";

const { services } = parseValid(`name: shop
services:
  db: {image: postgres}
  web: {image: web, depends_on: [db], pre_start: [{command: migrate}]}
  cache: {image: redis}`);

const dumped = {
  volume: "shop_data",
  method: "live",
  command: { task: "shop/db", dump: "/data/dump.sql" },
} as BackupView;

function sessionWith({ stopped = "", ask }: { stopped?: string; ask?: Session["ask"] } = {}) {
  const views = services.map((spec) =>
    serviceView({
      name: spec.name,
      spec: { ...spec, ...(spec.name === stopped && { isStopped: true }) },
    }),
  );
  const client = { call: async () => views } as unknown as Session["client"];
  return quietSession(client, ask && { ask });
}

t.test("a script cannot restore a dump while the database's clients run", async (t) => {
  const refusal = { code: "usage", message: /first run: skein stop shop\/web$/ };
  await t.rejects(confirmClientsStopped(sessionWith(), dumped, "shop_data", {}), refusal);
  const ofReplica = { ...dumped, command: { task: "shop/db.2" } };
  await t.rejects(confirmClientsStopped(sessionWith(), ofReplica, "shop_data", {}), refusal);
  await t.resolves(confirmClientsStopped(sessionWith(), dumped, "shop_data", { yes: true }));
});

t.test("a terminal is asked", async (t) => {
  const answering = (answer: string) =>
    confirmClientsStopped(sessionWith({ ask: async () => answer }), dumped, "shop_data", {});
  await t.rejects(answering("n"), { code: "interrupted" });
  await t.resolves(answering("y"));
});

t.test("nothing is asked if no write can be lost", async (t) => {
  const stopped = sessionWith({ stopped: "web" });
  await t.resolves(confirmClientsStopped(stopped, dumped, "shop_data", {}), "they are stopped");
  await t.resolves(confirmClientsStopped(sessionWith(), dumped, "copy", {}), "another volume");
  const snapshot = { ...dumped, method: "snapshot" };
  await t.resolves(confirmClientsStopped(sessionWith(), snapshot, "shop_data", {}), "a snapshot");
});
