import t from "tap";
import { runRestore } from "../../src/cli/backup/repository-restore.ts";

t.test("a restore names the dump of a volume whose files were missing", async (t) => {
  const notes: string[] = [];
  const session = {
    signal: new AbortController().signal,
    now: () => 0,
    note: (text: string) => notes.push(text),
    client: {
      call: async () => ({ storage: [] }),
      stream: async function* () {
        yield { step: "done" };
      },
    },
  };
  const command = { task: "shop/db", dump: "/data/dump.sql" };
  const data = {
    name: "shop_data",
    location: { nodeName: "a", slot: 1, users: [] },
    target: "missing",
    targetNode: "a",
    backup: { id: "1", volume: "shop_data", method: "live", command },
  };
  const plan = {
    namespace: "shop",
    content: { services: [] },
    attachments: { storeImages: async () => undefined },
    state: { store: async () => [] },
    volumes: { data: [data], sharedBackups: [], sources: new Map() },
    shortfalls: [],
  };
  await runRestore(session as never, plan as never);
  t.match(notes.join(""), /Load the dump \/data\/dump.sql.*skein volume backup shop_data/s);
});
