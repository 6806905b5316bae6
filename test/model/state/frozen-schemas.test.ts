import t from "tap";
import { z } from "zod";
import { ShapeTable } from "../../../scripts/freeze/shape-table.ts";
import { userAgent } from "../../../src/api/contract/http.ts";
import { contentSchema, newestFormat } from "../../../src/client/backup/backup-format.ts";
import type { Shape } from "../../../src/lib/outline.ts";
import { previousRelease } from "../../../src/lib/releases.ts";
import { serviceSpecSchema } from "../../../src/model/spec/service-spec.ts";
import { commandSchema } from "../../../src/model/state/fsm/command-codec.ts";
import last from "../../../src/model/state/fsm/previous-outline.json" with { type: "json" };
import { minClusterVersion } from "../../../src/model/state/fsm/upgrade-path.ts";
import { maxClusterVersion } from "../../../src/model/state/index.ts";
import { startSingleStore } from "../../node/consensus/single-store.ts";

t.test("a schema that has changed since the last release has a new version", async (t) => {
  t.equal(minClusterVersion, last.clusterVersion);
  const table = new ShapeTable(last.shapes as readonly Shape[]);
  const backupSchema = contentSchema.extend({ services: z.array(serviceSpecSchema) });
  t.ok(
    table.add(commandSchema) === last.command || maxClusterVersion > last.clusterVersion,
    "a changed command needs a higher `maxClusterVersion`",
  );
  const isBackupFrozen = table.add(backupSchema) === last.backup;
  t.ok(
    isBackupFrozen || newestFormat > last.backupFormat,
    "changed backup content needs a higher `newestFormat`",
  );
  t.ok(
    isBackupFrozen || !userAgent.endsWith(`/${previousRelease}`),
    "clients that read changed specs and backups need a new `userAgent`",
  );
});

t.test("a malformed command is rejected before it enters the log", async (t) => {
  for (const rules of [1, maxClusterVersion]) {
    const { submit, signal, entries } = startSingleStore(rules);
    const outcome = await submit({ kind: "set_max_voters", maxVoters: 2 as never }, { signal });
    const message = /^The command `set_max_voters` is invalid at maxVoters: /;
    t.match(outcome, { kind: "rejected", code: "invalid", message });
    t.equal(entries.length, 1, "the log has only the bootstrap");
  }
});
