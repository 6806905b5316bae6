import t from "tap";
import { DemoNode, skein } from "../../scripts/demo/cluster.ts";
import { openGenerationFile } from "../../src/node/identity/stale-disk/generation-file.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { matchWhole } from "../match-whole.ts";
import { until, untilValue } from "../until.ts";
import { previousRelease, requireRelease } from "./release.ts";

t.test(
  "no node stands back in a rolling upgrade, or after its rollback",
  { timeout: 600_000 },
  async (t) => {
    const directory = clusterDirectory(t);
    const released = requireRelease(directory, previousRelease);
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

    /** Runs another release on a node, which must continue its generations and commit a change. */
    const switchTo = async (number: number, program: string) => {
      await nodes[number - 1]?.remove();
      const node = createNode(number, program);
      nodes[number - 1] = node;
      const readHistory = () => openGenerationFile(node.dataDirectory).load().own;
      const before = readHistory();
      await node.start(undefined);
      await untilReady(nodes);
      const { status, stderr } = await node.skein("token", "create");
      t.equal(status, 0, `n${number} takes part: ${stderr}`);
      const { runs } = await untilValue(
        `n${number} advances its generation`,
        readHistory,
        ({ count }) => count > before.count,
      );
      matchWhole(t, runs, [...before.runs, { firstCount: before.count + 1 }]);
    };

    await until("every node has a generation", () =>
      nodes.every(({ dataDirectory }) => openGenerationFile(dataDirectory).load().own.count > 0),
    );
    await switchTo(2, skein);
    await switchTo(3, skein);
    await switchTo(3, released);
    await switchTo(3, skein);
  },
);
