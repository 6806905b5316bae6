// The commands that a user of each format types.

import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { outputOf } from "../kubernetes/cluster.ts";
import type { DrillCluster } from "./cluster.ts";
import {
  addresses,
  type Component,
  type Container,
  containersOf,
  declaredCopies,
  everyMinute,
  hasMistake,
  type Release,
  volumeOf,
} from "./release.ts";

/** No method waits for the rollout. */
export interface Deployer {
  /** Whether scaling submits the last release again, with its mistake. */
  readonly scalesByDeploy?: boolean;
  install(release: Release, replicas: number): Promise<void>;
  /** Resolves with false if a release with a mistake is refused, so that nothing has changed. */
  deploy(release: Release, replicas: number): Promise<boolean>;
  /** Returns to an earlier release, which differs from the current one in `component`. */
  rollBack(release: Release, component: Component, replicas: number): Promise<void>;
  scale(replicas: number): Promise<void>;
  /** Removes the application, but not its data. */
  remove(): Promise<void>;
  /** Removes it with its data. */
  destroy(): Promise<void>;
  restore(): Promise<void>;
}

export interface DirectDeployer extends Deployer {
  /** The contents of a repository with this release, by path. */
  filesOf(release: Release, replicas: number): Record<string, string>;
  /** Gives a source the rights that these files need. Returns flags for `source add`. */
  authorizeSource(): Promise<readonly string[]>;
}

export class ComposeDeployer implements DirectDeployer {
  readonly #cluster: DrillCluster;

  constructor(cluster: DrillCluster) {
    this.#cluster = cluster;
  }

  filesOf(release: Release, replicas: number): Record<string, string> {
    return {
      "compose.yaml": JSON.stringify(this.#project(release, replicas)),
      "compose.env": readFileSync(join(this.#cluster.storage.directory, "compose.env"), "utf8"),
      password: "unused",
    };
  }

  async authorizeSource(): Promise<readonly string[]> {
    const { storage, composeBackup } = this.#cluster;
    await storage.skein(`owner set repository ${composeBackup.to} compose`);
    return [];
  }

  async install(release: Release, replicas: number): Promise<void> {
    await this.deploy(release, replicas);
  }

  async deploy(release: Release, replicas: number): Promise<boolean> {
    const { storage } = this.#cluster;
    for (const [name, content] of Object.entries(this.filesOf(release, replicas)))
      writeFileSync(join(storage.directory, name), content);
    const result = await storage.trySkein(`up --no-wait -f ${storage.directory}/compose.yaml`);
    if (hasMistake(release) && result.status !== 0 && result.stderr.includes("typo")) return false;
    outputOf(["up"], result);
    return true;
  }

  async rollBack(release: Release, component: Component, replicas: number): Promise<void> {
    const { storage } = this.#cluster;
    const alerts = await storage.api().call("listAttention", new AbortController());
    const isUndone = alerts.some(
      ({ object, reason }) =>
        object === `service/compose/${component}` && reason === "update_rolled_back",
    );
    // After an automatic rollback, only the file is left to correct.
    if (isUndone) await this.deploy(release, replicas);
    else await storage.skein(`rollback --detach compose/${component}`);
  }

  async scale(replicas: number): Promise<void> {
    await this.#cluster.storage.skein(`scale --detach compose/web=${replicas}`);
  }

  async remove(): Promise<void> {
    await this.#cluster.storage.skein("down --yes -n compose");
  }

  async destroy(): Promise<void> {
    await this.#cluster.storage.skein("down --yes --volumes -n compose");
  }

  async restore(): Promise<void> {
    await this.#cluster.restore("compose");
  }

  #project(release: Release, replicas: number) {
    const { web, db, cron } = containersOf(release);
    const { host, databasePort } = addresses.compose;
    const backup = this.#cluster.composeBackup;
    const volume = volumeOf(release);
    const check = { interval: "1s", timeout: "5s", start_period: "10s", start_interval: "1s" };
    const service = ({ image, command, cpus, secret }: Container, deploy = {}) => ({
      image,
      command,
      secrets: [secret],
      deploy: { resources: { reservations: { cpus } }, ...deploy },
    });
    return {
      name: "compose",
      services: {
        web: {
          ...service(web, { replicas }),
          "x-ingress": [`${host}:80`],
          "x-healthcheck": { http: ":80/ready", ...check },
        },
        db: {
          ...service(db, volume === "data" ? {} : { labels: ["skein.leave-data=compose_data"] }),
          ports: [`${databasePort}:5432`],
          volumes: [`${volume}:/pg`],
          "x-healthcheck": { tcp: ":5432", ...check },
        },
        cron: {
          ...service(cron, { restart_policy: { max_attempts: 1 } }),
          "x-schedule": { cron: everyMinute },
        },
      },
      volumes: { [volume]: { "x-copies": declaredCopies, "x-backup": backup } },
      secrets: {
        password: { file: "./password" },
        typo: { external: true },
        [backup.secret]: { file: "./compose.env" },
      },
    };
  }
}

const chart = join(import.meta.dirname, "chart");
const wholeHistory = "--history-max=0";

export class HelmDeployer implements DirectDeployer {
  readonly #cluster: DrillCluster;
  readonly #databaseKind: string;
  /** What `helm history` would list. */
  readonly #history: Release[] = [];

  constructor(cluster: DrillCluster, databaseKind: string) {
    this.#cluster = cluster;
    this.#databaseKind = databaseKind;
  }

  filesOf(release: Release, replicas: number): Record<string, string> {
    const names = globSync("**/*.*", { cwd: chart });
    return {
      ...Object.fromEntries(names.map((name) => [name, readFileSync(join(chart, name), "utf8")])),
      "values.yaml": JSON.stringify({ ...this.#values(release), replicas }),
    };
  }

  /** The chart has a StorageClass. */
  async authorizeSource(): Promise<readonly string[]> {
    return ["--allow-cluster", "--release=shop"];
  }

  async install(release: Release, replicas: number): Promise<void> {
    await this.deploy(release);
    await this.scale(replicas);
  }

  async deploy(release: Release): Promise<boolean> {
    const file = join(this.#cluster.storage.directory, "values.json");
    writeFileSync(file, JSON.stringify(this.#values(release)));
    await this.#helm(
      "upgrade",
      "--install",
      "--create-namespace",
      "shop",
      chart,
      "-f",
      file,
      wholeHistory,
    );
    this.#history.push(release);
    return true;
  }

  async rollBack(release: Release): Promise<void> {
    await this.#helm(
      "rollback",
      "shop",
      String(this.#history.lastIndexOf(release) + 1),
      wholeHistory,
    );
    this.#history.push(release);
  }

  async scale(replicas: number): Promise<void> {
    await this.#cluster.kubectl(`scale -n helm deployment/web --replicas=${replicas}`);
  }

  async remove(): Promise<void> {
    await this.#helm("uninstall", "shop");
    this.#history.length = 0;
  }

  async destroy(): Promise<void> {
    await this.#cluster.kubectl("delete namespace helm");
  }

  async restore(): Promise<void> {
    await this.#cluster.restore("helm");
  }

  #values(release: Release) {
    return {
      ...containersOf(release),
      ...addresses.helm,
      databaseKind: this.#databaseKind,
      copies: declaredCopies,
      claim: volumeOf(release),
      schedule: everyMinute,
    };
  }

  #helm(...args: readonly string[]): Promise<string> {
    return this.#cluster.helm(...args, "--namespace=helm");
  }
}
