// One cycle of the soak's deploys. It ends with the same services as it began with.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type ClusterTestbed, runOn } from "../cluster-testbed.ts";
import type { OperationLog } from "./operations.ts";

export const shopHost = "shop.test";
const image = "skein-test/web:1";

/** Updates a project and a Deployment, and creates and removes a namespace with a new name. */
export async function runCycle(
  testbed: ClusterTestbed,
  cycle: number,
  log: OperationLog,
): Promise<void> {
  const host = 1 + (cycle % 3);
  const skein = (command: string, namespace: string, ...args: string[]) =>
    log.record(`"${command} -n ${namespace}" of cycle ${cycle}`, () =>
      runOn(testbed, host, testbed.skein, command, "-n", namespace, ...args),
    );
  const up = async (namespace: string, manifest: object) => {
    const file = join(testbed.directory, "manifest.yaml");
    await writeFile(file, JSON.stringify(manifest));
    await skein("up", namespace, "-f", file);
  };
  const preview = `preview-${cycle}`;
  await up("shop", project(shopHost, 3, cycle));
  await up("default", deployment(cycle));
  await up(preview, project(`${preview}.test`, 1, cycle));
  await skein("logs", "shop", "check");
  await skein("down", preview, "--yes", "--volumes");
}

/** A web server with a config, and a job that calls it by name. */
function project(host: string, replicas: number, cycle: number): object {
  const common = { image, pull_policy: "never", environment: { CYCLE: `${cycle}` } };
  return {
    services: {
      web: {
        ...common,
        stop_grace_period: "1s",
        configs: ["settings"],
        deploy: { replicas, update_config: { monitor: "1s" } },
        "x-ingress": [{ host, port: 80, tls: "off" }],
      },
      check: {
        ...common,
        command: ["wget", "-O-", "http://web/"],
        depends_on: ["web"],
        deploy: { mode: "replicated-job" },
      },
    },
    configs: { settings: { content: `cycle ${cycle}` } },
  };
}

function deployment(cycle: number): object {
  const labels = { app: "api" };
  const env = [{ name: "CYCLE", value: `${cycle}` }];
  const containers = [{ name: "api", image, imagePullPolicy: "Never", env }];
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "api" },
    spec: {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers, terminationGracePeriodSeconds: 1 } },
    },
  };
}
