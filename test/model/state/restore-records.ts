import { serviceKey } from "../../../src/lib/index.ts";
import type { Restore, RestoredData } from "../../../src/model/state/backups/restore-record.ts";

/** The restore of a project's volume `data`, which `db` writes for `web`, as it begins. */
export function restoreOf(namespace: string, fields: Partial<RestoredData> = {}) {
  const [db, web] = [serviceKey(namespace, "db"), serviceKey(namespace, "web")];
  const { volume = `${namespace}_data` } = fields;
  const data = { volume, node: "a", service: db, slot: 1, source: volume, id: "1", atMs: 0 };
  return {
    id: namespace,
    attempt: 1,
    phase: "downloading",
    data: [{ ...data, ...fields }],
    databases: [{ key: db }],
    clients: [{ key: web }],
    migrations: [],
  } as const satisfies Restore;
}
