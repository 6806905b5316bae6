import {
  dataLineage,
  type ExportArchive,
  expiredArchives,
} from "../../src/features/volumes/export-retention.ts";
import type { StorageCluster } from "./cluster.ts";
import type { StorageContext } from "./context.ts";

const keep = 1;

type Archive = ExportArchive & { readonly writes: ReadonlySet<number> };

/** Scheduled exports with the production retention. Checks invariant 5 for each expired archive. */
export class Exports {
  /** By volume and host, the newest first. */
  readonly #archives = new Map<string, readonly Archive[]>();

  run(context: StorageContext, { hosts }: StorageCluster): void {
    for (const { daemon, engine } of hosts) {
      for (const { source, host, volume, writes } of engine.disk.directories) {
        if (daemon === undefined || volume === undefined) continue;
        const key = `${source} on ${host}`;
        const lineage = dataLineage(daemon.store.state.get(), source, engine.probe(source));
        const newest = {
          lineage,
          writes: new Set(writes),
          bytes: writes.size,
          isEmpty: writes.size === 0,
        };
        const all = [newest, ...(this.#archives.get(key) ?? [])];
        const expired = expiredArchives(all, keep);
        const kept = all.filter((archive) => !expired.includes(archive));
        this.#archives.set(key, kept);
        for (const archive of expired) {
          context.count("archive rotated");
          if (kept.some((each) => archive.writes.isSubsetOf(each.writes))) continue;
          context.time.reportViolation(
            `invariant 5: the last archive of ${key} [${[...archive.writes]}] expired`,
          );
        }
      }
    }
  }
}
