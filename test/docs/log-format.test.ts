import { readFileSync } from "node:fs";
import t from "tap";
import { maxClusterVersion } from "../../src/model/state/fsm/cluster-version.ts";

t.test("the log format page names the newest cluster version", async (t) => {
  const page = readFileSync(new URL("../../docs/design/log-format.md", import.meta.url), "utf8");
  t.equal(/A new cluster has version (\d+)/.exec(page)?.[1], String(maxClusterVersion));
});
