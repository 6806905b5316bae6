// Replaces the age key of a cluster with a source, beside a key rotation, a backup and a restore.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { KeyRotationView } from "../../../src/api/contract/cluster/key-rotation.ts";
import { assert } from "../../../src/lib/index.ts";
import { needs, startRendering } from "../../automation/gitops/render-harness.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";
import { followRepository } from "./followed-repository.ts";

const options = { ...needs("bwrap", "sops"), timeout: 280_000 };
t.setTimeout(options.timeout);

const compose = JSON.stringify({
  services: {
    web: {
      image: "/usr/bin/env",
      command: ["sleep", "3600"],
      environment: { PASSWORD_FILE: "/run/secrets/password" },
      secrets: ["password"],
      deploy: { update_config: { monitor: "1s" } },
    },
  },
  secrets: { password: { file: "password.txt" } },
});

async function skein(node: DemoNode, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await node.skein(...args);
  assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
  return stdout.trim();
}

t.test("the old age key decrypts until no source needs it", options, async (t) => {
  const directory = clusterDirectory(t);
  const { server, encrypt } = await startRendering(t);
  const createNode = (n: number) =>
    new DemoNode({ name: `n${n}`, address: `127.0.164.${n}`, directory, runtime: "process" });
  const [node, rebuilt] = [createNode(1), createNode(2)];
  await Promise.all([startCluster([node]), startCluster([rebuilt])]);
  const encryptTo = (key: string) => ({
    "password.txt": encrypt(key, "password.txt", "hV3qz9Lk20"),
  });
  const listExposedKeys = async () => {
    const { exposed } = await node.json<KeyRotationView>("node", "rotate-key", "--status");
    return exposed.map(({ name }) => name).filter((name) => name.startsWith("ageKey/"));
  };

  const oldKey = await skein(node, "source", "key", "app");
  const files = { "compose.yaml": compose, ...encryptTo(oldKey) };
  const app = await followRepository(node, server, "app", files);
  await app.untilRolledOut();
  const versions = await app.versions();
  await skein(node, "node", "rotate-key", "--yes");

  await skein(node, "source", "rotate-age-key");
  const newKey = await skein(node, "source", "key", "app");
  t.not(newKey, oldKey);
  t.equal(await app.push({ README: "1" }), "", "the old file decrypts, and nothing is deployed");
  t.match(await skein(node, "source", "status", "app"), "password.txt is encrypted to a replaced");
  t.strictSame(await listExposedKeys(), ["ageKey/cluster"], "the old key is still exposed");
  const refused = await node.skein("source", "rotate-age-key", "--retire");
  t.comment(refused.stderr);
  t.match(refused, { status: 7, stderr: /app: password.txt is not encrypted to the new key/ });

  writeFileSync(join(directory, "phrase"), "a long passphrase for this backup");
  const backup = [join(directory, "backup.json"), `--passphrase-file=${join(directory, "phrase")}`];
  await skein(node, "backup", ...backup);
  await skein(rebuilt, "restore", ...backup);
  t.equal(await skein(rebuilt, "source", "key", "app"), newKey, "a backup has the new key");
  t.match(await skein(rebuilt, "source", "diff", "app"), "no changes", "and the old one");

  t.equal(await app.push(encryptTo(newKey)), "", "the same value under the new key is no change");
  t.equal(await skein(node, "source", "rotate-age-key", "--retire"), "Retired 1 old age key.");
  t.strictSame(await listExposedKeys(), []);
  t.strictSame(await app.versions(), versions, "no service has changed");
  t.match(await app.push(encryptTo(oldKey)), `Encrypt it to the age recipient ${newKey}`);

  await skein(node, "source", "rotate-age-key");
  t.match(await node.skein("source", "rotate-age-key", "--retire"), {
    stderr: /app: cannot check/,
  });
  t.match(await skein(node, "source", "rotate-age-key", "--retire", "--force"), "Retired 1");
  const newestKey = await skein(node, "source", "key", "app");
  await skein(node, "restore", ...backup);
  t.equal(await skein(node, "source", "key", "app"), newestKey, "a restore keeps the newest key");
});
