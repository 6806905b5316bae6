import t from "tap";
import { warnOfLostPrivateRange } from "../../../src/cli/backup/restore-state.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { parseBackup, serializeBackup } from "../../../src/client/backup/backup-format.ts";
import { quietSession } from "../views.ts";

const backup = {
  ...{ clusterId: "c1", index: 1, takenAt: "2027-01-01T00:00:00Z", isConfirmed: true, storage: [] },
  ...{ services: [], maxVoters: null, quotas: {} },
};
const withRange = serializeBackup({ ...backup, privateRange: "10.56.0.0/15" });

t.test("a restore warns if the services lose their private addresses", async (t) => {
  const restoreInto = async (addressRange: string) => {
    const notes: string[] = [];
    const client = { call: async () => ({ addressRange }) } as unknown as Session["client"];
    const session = quietSession(client, { note: (text) => notes.push(text) });
    await warnOfLostPrivateRange(session, parseBackup(Buffer.from(withRange), "file"));
    return notes.join("");
  };
  t.match(await restoreInto("198.18.0.0/15"), /had private addresses in 10\.56\.0\.0\/15/);
  t.equal(await restoreInto("172.16.0.0/16"), "");
});
