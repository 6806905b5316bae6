// A project with a database, uploads and a cache, for the restores of a whole project.

import type { Test } from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { startRestoredCluster } from "./restored-cluster.ts";

export function shopNamed(name: string): string {
  return `name: ${name}
services:
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"]}
  web:
    image: "web:1"
    depends_on: [db, cache]
    volumes: ["uploads:/uploads"]
    pre_start: [{command: migrate}]
  worker: {image: "worker:1", networks: [apart]}
  cache: {image: "redis:8", volumes: ["cache:/data"]}
networks: {apart: {}}
volumes: {data: {}, uploads: {}, cache: {x-backup: false}}`;
}

const members = ["shop_data", "shop_uploads"].map((volume) => ({ volume, replica: "1" }));

export async function startShop(t: Test, ...others: readonly string[]) {
  const cluster = await startRestoredCluster(t, shopNamed("shop"), ...others);
  // The node's fixture has left this volume in the project.
  await cluster.context.submit(
    { kind: "forget_volume", volume: "data", nodeId: nodeId("a") },
    options,
  );
  return {
    ...cluster,
    /** The rows of the database, the uploads and the cache. */
    contentOf: (namespace = "shop") =>
      ["data", "uploads", "cache"].map((name) => cluster.rowsOf(`${namespace}_${name}`)),
    /** Returns the ids of the database's part and of the uploads'. */
    addProjectBackup(rows: string, fields: Partial<BackupView> = {}) {
      const common = {
        set: rows,
        members,
        consistency: "instant",
        atMs: cluster.world.now,
        ...fields,
      };
      return [
        cluster.addBackup("shop_data", { PG_VERSION: "17", rows }, common),
        cluster.addBackup("shop_uploads", { rows }, { ...common, database: undefined }),
      ] as const;
    },
    /** The id in the last command that was printed as the way back. */
    findUndoId: () =>
      cluster.output
        .join("")
        .match(/(?<=to undo this: .* --snapshot )\w+/g)
        ?.at(-1) ?? "none",
  };
}
