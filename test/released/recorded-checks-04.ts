// Checks of what recordings have had since release 0.4. `recording/populate.sh` creates it.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { Test } from "tap";
import { deliveryToolsPath, findDeliveryTool } from "../../scripts/delivery-tools.ts";
import { isInstalled } from "../../scripts/test-tools.ts";
import type { KeyRotationView } from "../../src/api/contract/cluster/key-rotation.ts";
import type { LogEntry } from "../../src/api/contract/index.ts";
import type { PublicAddressView } from "../../src/api/contract/network/public-address.ts";
import { defaultSocket } from "../e2e/cluster-observer.ts";
import { matchWhole } from "../match-whole.ts";
import { notFull } from "../tier.ts";
import { untilValue } from "../until.ts";
import type { DockerCluster } from "./docker-cluster.ts";
import {
  checkClaim,
  checkEmptyCommit,
  checkPool,
  checkPoolRestores,
  checkSettings,
  checkStandby,
} from "./recorded-checks.ts";
import {
  fromClusterBackups,
  inFullTier,
  readFiles,
  readRecorded,
  untilRunning,
} from "./recorded-cluster.ts";

const hasHelm = findDeliveryTool("helm") !== undefined && isInstalled("bwrap");
const withHelm = { skip: notFull ?? (!hasHelm && "needs helm and bwrap") };
const withKeepalived = { skip: notFull ?? (!isInstalled("keepalived") && "needs keepalived") };
if (!withHelm.skip) process.env["PATH"] = deliveryToolsPath;

const floatingAddress = "10.98.0.100";

/** `office.test` has an allow-list, and `shop.test` a private class. Both admit only the neighbour. */
const restrictedHosts = ["office.test", "shop.test"];

type SecretList = {
  readonly items: readonly {
    readonly metadata: { readonly name: string; readonly uid: string; readonly labels?: object };
    readonly data: Readonly<Record<string, string>>;
  }[];
};

/**
 * Checks the nodes that have started on their recorded data. `slowChecks` has the options of the
 * subtests for which the ci tier has time with only one release.
 */
export async function testRecordedNodes(
  t: Test,
  cluster: DockerCluster,
  slowChecks: typeof inFullTier,
): Promise<void> {
  await t.test("the cluster key is the rotated one", (t) => checkRotatedKey(t, cluster));

  await t.test("tasks read their pool, claim, configs and resealed secrets", async (t) => {
    await checkPool(t, cluster, "live");
    await checkClaim(t, cluster);
    await checkSettings(t, cluster);
  });

  await t.test("restricted routes admit only their clients", slowChecks, (t) =>
    checkRestrictedRoutes(t, cluster),
  );

  await t.test("the log of a removed container is read", (t) => checkSavedLogs(t, cluster));

  await t.test("the floating address is set", (t) => checkAddressSetting(t, cluster));

  await t.test("a node serves the floating address", withKeepalived, (t) =>
    checkAddressHolder(t, cluster),
  );

  await t.test(
    "the sources sync a new commit without replacing anything",
    slowChecks,
    async (t) => {
      await checkEmptyCommit(t, cluster);
      await checkHelmRelease(t, cluster);
    },
  );

  await t.test("Helm reads the release, and upgrades it for a change", withHelm, (t) =>
    checkHelmUpgrade(t, cluster),
  );

  await t.test("a deleted namespace is restored with its data", inFullTier, async (t) => {
    await cluster.sh(1, `skein restore ${fromClusterBackups} -n attic`);
    await untilRunning(cluster, ["attic/box"]);
    t.equal(
      await readFiles(cluster, "attic/box", "/things/row /run/secrets/pin"),
      "in the cluster's backup\n1234",
    );
  });

  await t.test("the standby takes over with the latest data", inFullTier, (t) =>
    checkStandby(t, cluster),
  );

  await t.test("the snapshot and the volume's backup are restored", inFullTier, (t) =>
    checkPoolRestores(t, cluster),
  );
}

/** What both kinds of cluster backup restore. */
export async function checkRestoredCluster(t: Test, cluster: DockerCluster): Promise<void> {
  await checkSettings(t, cluster);
  await checkRestrictedRoutes(t, cluster);
  await checkHelmRelease(t, cluster);
  const { isSuspended, holders } = await showAddress(cluster);
  t.equal(isSuspended, true, "the floating address is suspended");
  t.strictSame(holders, [], "no node holds it");
  t.match(await cluster.sh(1, "skein owner ls"), /port +9100/, "the port is still reserved");
}

/** What only the repositories restore. The cluster's backup has also saved the pool again. */
export async function checkRestoredData(t: Test, cluster: DockerCluster): Promise<void> {
  await checkPool(t, cluster, "live");
  await checkClaim(t, cluster);
}

async function checkRotatedKey(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  const rotation = await hosts.skeinJson<KeyRotationView>(1, "node", "rotate-key", "--status");
  t.has(rotation, { phase: "idle", generation: 1, keysToReseal: 0 });
  t.strictSame(rotation.exposed, readRecorded(cluster, "key-rotation").exposed);

  // A token pins the CA, which the rotation has replaced on both nodes.
  await cluster.sh(1, "skein token create --role viewer --name wall >viewer.token");
  const remote = `skein --host ${hosts.address(2)} --token-file viewer.token`;
  t.match(await cluster.sh(1, `${remote} ls`), /ledger/, "a new token works on the other node");
}

async function checkRestrictedRoutes(t: Test, cluster: DockerCluster): Promise<void> {
  await untilRunning(cluster, ["office/desk", "shop/shop"]);
  for (const number of cluster.numbers) {
    const address = cluster.hosts.address(number);
    for (const host of restrictedHosts) {
      await untilServed(cluster, address, host);
      const request = `busybox wget -q -O - --header 'Host: ${host}' http://${address}/`;
      await t.rejects(cluster.sh(1, request), /403 Forbidden/, `m${number} refuses m1 for ${host}`);
    }
  }
}

/** Waits until the neighbour gets the replica's response. */
async function untilServed(cluster: DockerCluster, address: string, host: string): Promise<void> {
  await untilValue(
    `${address} serves ${host} to the neighbour`,
    () => cluster.hosts.request([{ host: address, port: 80, hostHeader: host }], 1),
    ([response]) => response?.body === "served",
    { describe: () => cluster.sh(1, `skein why http://${host}`) },
  );
}

/** Helm lists a release from its Secrets, one for each revision. The ci tier has no Helm. */
async function checkHelmRelease(t: Test, cluster: DockerCluster): Promise<void> {
  const recorded: SecretList = readRecorded(cluster, "shop-secrets");
  const secrets = await listSecrets(cluster, "shop");
  matchWhole(
    t,
    secrets.items.map(({ metadata }) => metadata),
    [
      { name: "sh.helm.release.v1.shop.v1", labels: { owner: "helm", status: "superseded" } },
      { name: "sh.helm.release.v1.shop.v2", labels: { owner: "helm", status: "deployed" } },
      { name: "shop" },
    ],
    "the release has no new revision",
  );
  t.strictSame(contentOf(secrets), contentOf(recorded), "no Secret has changed");

  await untilRunning(cluster, ["shop/shop"]);
  const password = atob(recorded.items.at(-1)?.data["password"] ?? "");
  const mounted = await readFiles(cluster, "shop/shop", "/secret/edition /secret/password");
  t.equal(mounted, `second${password}`);
}

function contentOf({ items }: SecretList) {
  return items.map(({ metadata: { name, uid }, data }) => ({ name, uid, data }));
}

async function listSecrets({ hosts }: DockerCluster, namespace: string): Promise<SecretList> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const options = {
    socketPath: hosts.pathOf(1, defaultSocket),
    path: `/api/v1/namespaces/${namespace}/secrets`,
    signal: AbortSignal.timeout(60_000),
  };
  get(options, resolve).on("error", reject);
  return (await json(await promise)) as SecretList;
}

/** Needs Helm and bubblewrap. */
async function checkHelmUpgrade(t: Test, cluster: DockerCluster): Promise<void> {
  await cluster.sh(1, "umask 077; skein kubeconfig >kubeconfig");
  const helm = "HOME=/run/home helm --kubeconfig kubeconfig --namespace shop";
  const readHistory = async () =>
    JSON.parse(await cluster.sh(1, `${helm} history shop --output json`));
  t.strictSame(await readHistory(), readRecorded(cluster, "helm-history"));

  await cluster.sh(
    1,
    `echo "edition: third" >repository/shop/values.yaml
    git -C repository commit --quiet --all --message Third
    skein source sync shop`,
  );
  matchWhole(t, await readHistory(), [
    { revision: 1, status: "superseded" },
    { revision: 2, status: "superseded" },
    { revision: 3, status: "deployed" },
  ]);
}

/** Holds with or without keepalived. */
async function checkAddressSetting(t: Test, cluster: DockerCluster): Promise<void> {
  const view = await showAddress(cluster);
  matchWhole(t, view, { address: floatingAddress, nodes: [{ name: "m1" }, { name: "m2" }] });
  t.notOk(view.isSuspended, "the address is not suspended");
}

/** Needs keepalived. */
async function checkAddressHolder(t: Test, cluster: DockerCluster): Promise<void> {
  await untilServed(cluster, floatingAddress, "office.test");
  const oneHolder = untilValue(
    "one node holds the address",
    () => showAddress(cluster),
    ({ holders }) => holders.length === 1,
  );
  await t.resolves(oneHolder);
}

function showAddress({ hosts }: DockerCluster): Promise<PublicAddressView> {
  return hosts.skeinJson(1, "node", "address", "show");
}

/**
 * A daemon deletes a saved log seven days after the removal of its container. This sets that time to
 * now in the extracted archive, and changes nothing else.
 */
export function postponeLogExpiry({ directory, numbers }: DockerCluster): void {
  for (const number of numbers) {
    const folder = join(directory, `m${number}`, "skein", "skein-saved-logs");
    for (const name of readdirSync(folder).filter((name) => name.endsWith(".json"))) {
      const record = JSON.parse(readFileSync(join(folder, name), "utf8"));
      writeFileSync(join(folder, name), JSON.stringify({ ...record, removedAtMs: Date.now() }));
    }
  }
}

async function checkSavedLogs(t: Test, cluster: DockerCluster): Promise<void> {
  const recorded: readonly LogEntry[] = readRecorded(cluster, "logs");
  matchWhole(t, recorded, [{ text: "from the removed container", isRetired: true }]);
  for (const number of cluster.numbers) {
    const logs = await cluster.hosts.skeinJson(
      number,
      "logs",
      "office/desk",
      "--since=2020-01-01T00:00:00Z",
    );
    t.strictSame(logs, recorded, `m${number} shows the log`);
  }
}
