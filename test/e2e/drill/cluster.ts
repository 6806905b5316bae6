// Three Docker nodes, with an S3 server, a Git server, kubectl and Helm on a host outside the cluster.

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { deliveryToolsPath } from "../../../scripts/delivery-tools.ts";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { startGitServer } from "../../automation/gitops/git-server.ts";
import { s3Unavailable, startS3 } from "../../features/backups/servers.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "../kubernetes/cluster.ts";
import { relayFromNeighbour } from "../relay.ts";
import { numbers, StorageCluster, skip as storageUnavailable } from "../replication/cluster.ts";
import { collect, neighbour, type TestHosts } from "../test-hosts.ts";
import { build, pack } from "../upgrade/packages.ts";
import { addresses, everyMinute, type Format, floatingAddress, formats } from "./release.ts";

/** Why this host cannot run the drill, or false. */
export const skip: string | false =
  storageUnavailable ||
  kubeClusterUnavailable("helm") ||
  s3Unavailable ||
  (!isInstalled("/usr/sbin/keepalived") && "needs keepalived");

export type DrillRepository = Awaited<ReturnType<typeof serveRepository>>;

/** `access` is the URL and the login, as `source add` takes them. */
async function serveRepository(t: Test, hosts: TestHosts) {
  const server = await startGitServer(neighbour.address, "127.0.0.1");
  t.teardown(() => server[Symbol.asyncDispose]());
  const repository = await server.createRepository("shop");
  const { url, username } = repository.https;
  await relayFromNeighbour(t, hosts, Number(new URL(url).port));
  const login = `--username=${username} --password-file=${server.root}/password`;
  return { ...repository, access: `${url} ${login} --ca-file=${server.root}/ca.pem` };
}

export class DrillCluster {
  readonly repository: DrillRepository;
  readonly storage: StorageCluster;
  readonly #kube: KubeCluster;
  readonly #bucket: string;
  readonly #runningClients = new Set<Promise<unknown>>();
  #upgrades = 0;

  constructor(
    storage: StorageCluster,
    kube: KubeCluster,
    bucket: string,
    repository: DrillRepository,
  ) {
    this.repository = repository;
    this.storage = storage;
    this.#kube = kube;
    this.#bucket = bucket;
  }

  /** Starts a cluster of the program `skein`. It is torn down with the test. */
  static async start(t: Test, skein: string): Promise<DrillCluster> {
    // The leader runs Helm to render the chart of a Git source.
    process.env["PATH"] = deliveryToolsPath;
    const openPorts = [80, 443, ...formats.map((format) => addresses[format].databasePort)];
    const storage = await StorageCluster.start(t, {
      skein,
      openPorts,
      allowsVrrp: true,
      usesHostDisk: true,
      engineDiskSize: "4G",
    });
    await storage.skein(`node address set ${floatingAddress}`);
    const kube = new KubeCluster(t, storage.hosts, numbers);
    await kube.connect(t);
    const wrapper = storage.hosts.wrapperFor(neighbour.number);
    const s3 = await startS3(t, { host: neighbour.address, wrapper });
    for (const name of ["compose", "cluster"]) {
      const file = join(storage.directory, `${name}.env`);
      writeFileSync(file, s3.secret.replace("RESTIC_PASSWORD=", `$&${name}-`));
    }
    const bucket = `${s3.address}/backups`;
    await storage.skein(`secret set cluster-backup ${storage.directory}/cluster.env`);
    const backup = ["backup", "--to", `${bucket}/cluster`, "--secret", "cluster-backup", "--data"];
    await kube.skein(...backup, "--cron", everyMinute);
    return new DrillCluster(storage, kube, bucket, await serveRepository(t, storage.hosts));
  }

  /** The Compose project has a repository of its own. The chart relies on the cluster's. */
  get composeBackup() {
    return { to: `${this.#bucket}/compose`, secret: "backup", cron: everyMinute };
  }

  async restore(namespace: Format): Promise<void> {
    const source = `--from ${this.#bucket}/cluster --secret-file ${this.storage.directory}/cluster.env`;
    await this.storage.skein(`restore ${source} -n ${namespace} --detach`);
  }

  /** The nodes whose interface has the floating address. */
  async listAddressHolders(): Promise<string[]> {
    const holders: string[] = [];
    for (const node of this.storage.running) {
      const found = await this.storage.sh(node, `ip address show to ${floatingAddress}`);
      if (found !== "") holders.push(`m${node}`);
    }
    return holders;
  }

  /** Takes all free space of an engine's disk, until disposed. Returns the engine's directory. */
  async fillEngineDisk(node: number): Promise<AsyncDisposable & { readonly directory: string }> {
    const root = await this.storage.sh(node, "docker info --format {{.DockerRootDir}}");
    const directory = root.trim();
    // Never fill the disk of the host that runs the tests.
    await this.storage.sh(
      node,
      `findmnt --noheadings --output SOURCE ${directory} | grep /dev/loop`,
    );
    // It fails for lack of space, but keeps what it has allocated.
    await this.storage.sh(node, `! fallocate --length 1T ${directory}/filler`);
    const free = async () => void (await this.storage.sh(node, `rm ${directory}/filler`));
    return { directory, [Symbol.asyncDispose]: free };
  }

  async prepareShutdown(node: number): Promise<void> {
    const args = ["daemon-shutdown"];
    outputOf(args, await this.storage.hosts.skein(node, ...args));
  }

  /** Resolves when a load balancer would send traffic to the node again. */
  async boot(node: number): Promise<void> {
    const { hosts } = this.storage;
    await this.storage.boot(node);
    const check = [
      "busybox",
      "wget",
      "-Y",
      "off",
      "-qO-",
      `http://${hosts.address(node)}:7946/ready`,
    ];
    const isReady = async () => (await hosts.execAsync(neighbour.number, check)).status === 0;
    await this.storage.until(`m${node} is ready`, isReady);
  }

  /** Upgrades to this checkout, under a new version number. */
  async upgrade(): Promise<void> {
    const { directory, hosts, target } = this.storage;
    this.#upgrades += 1;
    const built = await build(join(directory, `upgrade${this.#upgrades}`));
    const tarball = pack(built, `9.0.${this.#upgrades}`);
    // With a home directory, the command would also install a new CLI there.
    await this.storage.sh(
      target,
      `env -u HOME ${hosts.program} upgrade ${tarball} --yes --watch=4s`,
    );
  }

  /** The rotation pauses for the old kubeconfig, which is replaced as a pipeline's would be. */
  async rotateKey(): Promise<void> {
    const { kubeconfig } = this.#kube;
    const { stdout, stderr } = await this.storage.trySkein("node rotate-key");
    if (!(stdout + stderr).includes("kubeconfig"))
      throw new Error(`the rotation has not named the kubeconfig: ${stdout}${stderr}`);
    writeFileSync(`${kubeconfig}.new`, await this.storage.skein("kubeconfig"), { mode: 0o600 });
    renameSync(`${kubeconfig}.new`, kubeconfig);
    await Promise.all(this.#runningClients);
    await this.storage.skein("node rotate-key --yes");
  }

  /** `words` is split at spaces. */
  kubectl(words: string): Promise<string> {
    return this.#run("kubectl", `--context=${this.#context}`, ...words.split(" "));
  }

  helm(...args: readonly string[]): Promise<string> {
    return this.#run("helm", `--kube-context=${this.#context}`, ...args);
  }

  get #context(): string {
    return `skein-m${this.storage.target}`;
  }

  async #run(...argv: readonly string[]): Promise<string> {
    const result = collect(this.#kube.open(...argv));
    this.#runningClients.add(result);
    return outputOf(argv, await result.finally(() => this.#runningClients.delete(result)));
  }
}
