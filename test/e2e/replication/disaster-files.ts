// The applications of the disaster drill, and the steps that it takes from the guide.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseBlocks, parseCommands } from "../../printed/transcripts/parse.ts";
import { databaseImage } from "./cluster.ts";

export const exampleRepository = "s3:https://s3.example.com/backups/cluster";

const guide = readFileSync(
  join(import.meta.dirname, "../../../docs/how-to/backup-and-restore.md"),
  "utf8",
);

/**
 * The guide's first code block that contains `text`. Of a block with output, only the commands
 * count. The cluster's repository is written as `URL`.
 */
export function fromGuide(text: string): string {
  const blocks = parseBlocks(guide.replaceAll(exampleRepository, "URL")).map((block) => {
    if (block.language !== "console") return block.text;
    return parseCommands(block)
      .map(({ command }) => `${command}\n`)
      .join("");
  });
  const block = blocks.find((code) => code.includes(text));
  if (block === undefined) throw new Error(`The guide has no code block with ${text}`);
  return block;
}

const image = "skein-test/web:1";
const quick = "stop_grace_period: 3s\n    deploy: {update_config: {monitor: 1s}}";
const shop = `name: shop
services:
  db:
    image: ${databaseImage}
    command: serve-postgres
    healthcheck: {test: pg_isready, interval: 2s, start_period: 2m}
    volumes: ["data:/pg", "wal:/wal"]
    ${quick}
  lite:
    image: ${databaseImage}
    command: serve-sqlite
    volumes: ["uploads:/lite"]
    ${quick}
  web:
    build: ./web
    secrets: [token]
    ports: ["8099:80"]
    volumes: ["./html:/www/synced:ro"]
    x-ingress: ["shop.example.com:80"]
    ${quick}
  cache:
    image: ${image}
    volumes: ["scratch:/data"]
    deploy: {placement: {constraints: [node.labels.disk == ssd]}}
${fromGuide("x-copies").replace("  data:", "  data: &data").replace("  uploads:", "  wal: *data\n  uploads:")}secrets:
  token: {file: ./token}
`;

function project(name: string, volumes: readonly string[]): string {
  return `name: ${name}
services:
  app:
    image: ${image}
    volumes: ${JSON.stringify(volumes)}
    ${quick}
volumes: {data: {}, index: {}}
`;
}

const statefulSet = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: queue
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: queue}}
  template:
    metadata: {labels: {app: queue}}
    spec:
      containers: [{name: main, image: "${image}", volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: erased, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`;

/** By their path in `directory`. All of `work` is destroyed with the cluster. */
export function listFiles(directory: string): Record<string, string> {
  return {
    "work/shop/compose.yaml": shop,
    "work/shop/token": "first\n",
    "work/shop/html/page": "synced\n",
    "work/shop/web/built": "built\n",
    "work/shop/web/Dockerfile": `FROM ${image}\nCOPY built /www/\n`,
    "work/blog/compose.yaml": project("blog", ["./data:/data", "/anonymous"]),
    "archive/compose.yaml": project("archive", ["data:/data", "index:/index"]),
    "repository/compose.yaml": project("wiki", ["./pages:/data"]),
    "repository/pages/start": "welcome\n",
    "chart/Chart.yaml": "{apiVersion: v2, name: queue, version: 1.0.0}",
    "chart/templates/queue.yaml": statefulSet,
    "class.json": JSON.stringify({
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "erased" },
      provisioner: "skein/local",
      reclaimPolicy: "Delete",
    }),
    sshd_config: `ListenAddress 127.0.0.1:2222
HostKey ${directory}/key
AuthorizedKeysFile ${directory}/key.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
DisableForwarding yes
ForceCommand git-shell -c "$SSH_ORIGINAL_COMMAND"
`,
  };
}
