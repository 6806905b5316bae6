// A Compose service, a Deployment and a StatefulSet, for the tests of upgrades.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DockerCluster } from "./docker-cluster.ts";

const workloads = ["compose", "deployment", "statefulset"];
const claim = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";

/** Each workload has one replica with a volume, so an update must stop it first. */
function writeManifests(directory: string, node: string, version: number): void {
  const image = `skein-test/web:${version}`;
  const pods = (app: string) => `
  selector: {matchLabels: {app: ${app}}}
  template:
    metadata: {labels: {app: ${app}}}
    spec:
      nodeSelector: {kubernetes.io/hostname: ${node}}
      containers: [{name: main, image: "${image}", volumeMounts: [{name: data, mountPath: /data}]}]`;
  const compose = `
services:
  compose:
    image: ${image}
    volumes: ["data:/data"]
    x-machines: [${node}]
    deploy: {update_config: {monitor: 0s}}
volumes: {data: {}}`;
  const objects = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: files}
spec: ${claim}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: deployment}
spec: ${pods("deployment")}
      volumes: [{name: data, persistentVolumeClaim: {claimName: files}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: statefulset}
spec: ${pods("statefulset")}
  volumeClaimTemplates: [{metadata: {name: data}, spec: ${claim}}]`;
  writeFileSync(join(directory, "services.yaml"), compose);
  writeFileSync(join(directory, "objects.yaml"), objects);
}

/** Runs the workloads on the host `on`, with the CLI of the host `from`. */
export function manageWorkloads(
  cluster: DockerCluster,
  { from, on }: { readonly from: number; readonly on: number },
) {
  const run = (words: string) => cluster.sh(from, `SKEIN_NAMESPACE=shop skein ${words}`);
  const inEach = (script: string) =>
    Promise.all(workloads.map((name) => run(`exec ${name} sh -c '${script}'`)));
  return {
    run,
    writeRows: (row: string) => inEach(`echo ${row} >/data/row`),
    /** Returns the version and the row of each workload. */
    read: () => inEach("echo $VERSION $(cat /data/row)"),
    async deploy(version: number): Promise<void> {
      writeManifests(cluster.directory, `m${on}`, version);
      const files = ["services.yaml", "objects.yaml"];
      await Promise.all(files.map((file) => run(`up -f ${file} --wait-timeout 180`)));
    },
  };
}
