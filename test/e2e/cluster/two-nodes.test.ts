import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { until } from "../../until.ts";
import { clusterDirectory, joinCluster, startCluster } from "../process-cluster.ts";

t.setTimeout(300_000);
t.test("two nodes keep their secrets when the voter is lost", { timeout: 300_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const createNode = (number: number) =>
    new DemoNode({
      name: `n${number}`,
      address: `127.0.248.${number}`,
      directory,
      runtime: "process",
    });
  const [voter, second, newcomer] = [createNode(1), createNode(2), createNode(3)];
  await startCluster([voter, second]);
  const file = join(directory, "password");
  writeFileSync(file, "open sesame");
  t.match(await voter.skein("secret", "set", "password", file), { status: 0 });
  await until("the second node has the key", () =>
    readFileSync(`${second.dataDirectory}.log`, "utf8").includes("cluster key fetched"),
  );
  t.match(await voter.skein("node", "rotate-key", "--yes"), { status: 0 });

  await voter.remove();
  await until("the quorum is lost", async () => (await second.skein("recover")).status === 2);
  const recovered = await second.skein("recover", "--yes");
  t.equal(recovered.status, 0, recovered.stderr);
  t.notMatch(recovered.stdout, /key is probably lost/);
  const backup = await second.skein("backup", join(directory, "backup"), "--passphrase-file", file);
  t.match(backup, { status: 0, stdout: /1 secret/ }, "it can open the secret");
  await t.resolves(joinCluster([second], [newcomer]), "and admit a node");
});
