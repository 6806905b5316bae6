import t from "tap";
import { containerLabels } from "../../../src/agent/runtime/container-labels.ts";
import type { Volume } from "../../../src/agent/runtime/volume-store.ts";
import { findLocalData } from "../../../src/features/capacity/node-hook/io/local-data.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { clusterOf } from "../../builders.ts";

t.test(
  "a disk holds data if it has exports, or a volume with files that no record covers",
  async (t) => {
    const root = t.testdir({
      fresh: {},
      used: { exports: { "db@n1.20260101T000000Z.tar.gz": "" } },
    });
    const find = (directory: string, volume: Partial<Volume>) =>
      findLocalData(
        {
          self: nodeId("n1"),
          state: clusterOf("n1"),
          dataDirectory: `${root}/${directory}`,
          volumes: {
            list: async () => [
              { name: "db", driver: "local", options: {}, labels: {}, mountpoint: "", ...volume },
            ],
            probe: async (name) => (name === "empty" ? { isEmpty: true } : {}),
          },
        },
        { signal: new AbortController().signal },
      );
    t.equal(await find("fresh", {}), "the volume db");
    t.equal(await find("used", { name: "empty" }), `exports in ${root}/used/exports`);
    t.equal(await find("fresh", { options: { type: "nfs" } }), undefined);
    t.equal(await find("fresh", { labels: { [containerLabels.fileSync]: "1" } }), undefined);
  },
);
