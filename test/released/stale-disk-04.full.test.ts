import t from "tap";
import { DemoNode, skein } from "../../scripts/demo/cluster.ts";
import { openGenerationFile } from "../../src/node/identity/stale-disk/generation-file.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { until } from "../until.ts";
import { checkOutRelease, releases } from "./release.ts";

t.test(
  "no node stands back in an upgrade from 0.4, or after its rollback",
  { timeout: 600_000 },
  async (t) => {
    const directory = clusterDirectory(t);
    const released = checkOutRelease(directory, releases["0.4"].commit);
    if (released === undefined) throw new Error("Git has no release 0.4: the clone is shallow.");
    const createNode = (number: number, program: string) =>
      new DemoNode({
        name: `n${number}`,
        address: `127.0.194.${number}`,
        directory,
        runtime: "process",
        program: [program],
      });
    const nodes = [1, 2, 3].map((number) => createNode(number, released));
    t.teardown(() => Promise.all(nodes.map((node) => node.remove())));
    await startCluster(nodes);

    /** Runs another release on a node, and commits a change through that node. */
    const switchTo = async (number: number, program: string) => {
      await nodes[number - 1]?.remove();
      const node = createNode(number, program);
      nodes[number - 1] = node;
      await node.start(undefined);
      await untilReady(nodes);
      const { status, stderr } = await node.skein("token", "create");
      t.equal(status, 0, `n${number} takes part: ${stderr}`);
      return node;
    };

    await switchTo(2, skein);
    const { dataDirectory } = await switchTo(3, skein);
    const countOwn = () => openGenerationFile(dataDirectory).load().own.count;
    await until("n3 advances its generation with n2 as its only recorder", () => countOwn() > 1);
    await switchTo(3, released);
    const before = countOwn();
    await switchTo(3, skein);
    await until("n3 continues from its earlier generation", () => countOwn() > before);
  },
);
