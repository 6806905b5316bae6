// Rotates the cluster key across a change of leader, and uses and restores what was sealed to it.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, DemoNode } from "../../../scripts/demo/cluster.ts";
import { findKubeTool } from "../../../scripts/kubernetes/tools.ts";
import type { KeyRotationView } from "../../../src/api/contract/cluster/key-rotation.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { assert } from "../../../src/lib/index.ts";
import { listHeldKeys, loadClusterKey } from "../../../src/transport/io/pki/cluster-key.ts";
import { startWebhook } from "../../features/notifications/servers.ts";
import { until } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const kubectlPath = findKubeTool("kubectl");
const skip = kubectlPath === undefined && "needs kubectl: npm run setup:test";
t.setTimeout(600_000);

async function skein(node: DemoNode, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await node.skein(...args);
  assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
  return stdout;
}

function generationsOn({ dataDirectory }: DemoNode): readonly number[] {
  return listHeldKeys(loadClusterKey(dataDirectory)).map(({ generation }) => generation);
}

t.test("all that is sealed survives a rotation", { skip, timeout: 580_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const webhook = await startWebhook(t);
  const createNode = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.183.${n}`, directory, runtime: "process" });
  const [n1, n2, n3, rebuilt] = [createNode(1), createNode(2), createNode(3), createNode(4)];
  const nodes = [n1, n2, n3];
  const write = (name: string, text: string) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const kubectl = async (node: DemoNode, ...args: readonly string[]) => {
    const config = write("kubeconfig", await skein(node, "kubeconfig"));
    const flags = [`--kubeconfig=${config}`, `--cache-dir=${directory}/cache`];
    const { status, stdout, stderr } = await capture(kubectlPath ?? "", [...flags, ...args], {});
    assert(status === 0, stderr);
    return stdout;
  };
  const readSecret = async (node: DemoNode) =>
    atob(await kubectl(node, "get", "secret", "db", "-o=jsonpath={.data.password}"));

  await startCluster([n1, n2, n3]);
  await kubectl(n1, "create", "secret", "generic", "db", "--from-literal=password=hunter2");
  await skein(n1, "notify", "add", "ops", `--url-file=${write("url", `${webhook.url}/sealed`)}`);
  const ageKey = await skein(n1, "source", "key");
  const repository = join(directory, "repository");
  mkdirSync(repository);
  const repositorySecret = write("restic", "RESTIC_PASSWORD=open sesame\n");
  await skein(n1, "secret", "set", "off-site", repositorySecret);
  await skein(n1, "backup", `--to=${repository}`, "--secret=off-site");
  const backup = [join(directory, "before.json"), `--passphrase-file=${write("phrase", "a b c")}`];
  await skein(n1, "backup", ...backup);

  await t.test(
    "the rotation waits for consent, which its caller's token cannot give",
    async (t) => {
      const token = write(
        "token",
        await skein(n1, "token", "create", "--role=admin", "--name=laptop"),
      );
      const paused = await n2.skein("node", "rotate-key");
      t.comment(paused.stderr);
      t.match(paused, { status: 2, stderr: /laptop.*the old key is still valid/s });
      t.match(await skein(n3, "node", "rotate-key", "--status"), /in progress.*laptop/s);
      const remote = await n2.skein(
        "node",
        "rotate-key",
        "--yes",
        `--host=${n2.address}`,
        `--token-file=${token}`,
      );
      t.match(remote.stderr, "with which you are connected");
      t.strictSame(nodes.map(generationsOn), [
        [0, 1],
        [0, 1],
        [0, 1],
      ]);
    },
  );

  await t.test(
    "another leader ends it, and the first deletes the old key on its return",
    async (t) => {
      const findLeader = async (on: DemoNode) => {
        const listed = await on.get<NodeView[]>("/v1/nodes");
        return nodes.find(
          ({ name }) => name === listed?.find(({ role }) => role === "leader")?.name,
        );
      };
      const leader = await findLeader(n1);
      assert(leader !== undefined, "the cluster has a leader");
      const survivor = leader === n1 ? n2 : n1;
      await leader.stop("SIGKILL");
      await until("a new leader", async () => ((await findLeader(survivor)) ?? leader) !== leader);
      const report = await skein(survivor, "node", "rotate-key", "--continue", "--yes");
      t.comment(report);
      t.match(report, /default\/db.*ageKey.*receiver\/ops.*Begin with the secret off-site/s);
      await leader.start(undefined);
      await until("only the new key is left", async () =>
        nodes.every((node) => generationsOn(node).join() === "1"),
      );
    },
  );

  await t.test("Secrets and credentials open, and an earlier backup restores", async (t) => {
    t.equal(await readSecret(n3), "hunter2");
    t.equal(await skein(n3, "source", "key"), ageKey);
    await skein(n3, "notify", "test", "ops");
    t.equal(webhook.requests.at(-1)?.path, "/sealed");
    await kubectl(n3, "delete", "secret", "db");
    await skein(n3, "restore", ...backup);
    t.equal(await readSecret(n3), "hunter2");
    t.has(await n3.json<KeyRotationView>("node", "rotate-key", "--continue", "--yes"), {
      phase: "idle",
      generation: 1,
    });
  });

  await t.test(
    "a later off-site backup rebuilds the cluster, which can rotate alone",
    async (t) => {
      await skein(n1, "backup", "--now");
      await Promise.all(nodes.map((node) => node.remove()));
      await rebuilt.start(undefined);
      await skein(rebuilt, "restore", `--from=${repository}`, `--secret-file=${repositorySecret}`);
      await skein(rebuilt, "node", "rotate-key", "--yes");
      t.equal(await readSecret(rebuilt), "hunter2");
      t.equal(await skein(rebuilt, "source", "key"), ageKey);
    },
  );
});
