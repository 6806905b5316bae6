import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { shortDirectory } from "../e2e/directory.ts";

const entry = new URL("../../src/main.mjs", import.meta.url).pathname;

/**
 * The most files of each feature that an empty node may load. Every node keeps them in memory, so
 * import a new file on first use before you raise a number.
 */
const maxFiles: Readonly<Record<string, number>> = {
  alerts: 40,
  audit: 13,
  autoscale: 12,
  backups: 11,
  capacity: 2,
  certificates: 18,
  "cluster-backup": 8,
  "data-return": 1,
  diagnostics: 27,
  events: 30,
  exec: 4,
  "file-sync": 23,
  firewall: 17,
  gitops: 5,
  "image-updates": 2,
  images: 26,
  ingress: 2,
  "key-rotation": 6,
  kubernetes: 1,
  logs: 20,
  metrics: 8,
  nodes: 13,
  notifications: 2,
  "offline-queue": 8,
  oidc: 1,
  "pod-api": 3,
  "pod-inputs": 2,
  policy: 3,
  prestart: 3,
  "public-address": 4,
  replication: 5,
  secrets: 20,
  services: 36,
  settings: 5,
  shutdown: 8,
  takeover: 6,
  upgrade: 19,
  volumes: 30,
  watch: 2,
};

/** Starts and stops a new cluster of one node, and returns the modules that its daemon loaded. */
async function traceEmptyNode(directory: string): Promise<readonly string[]> {
  const trace = join(directory, "modules");
  const tracer = `
    import { appendFileSync } from "node:fs";
    import { registerHooks } from "node:module";
    registerHooks({ load(url, context, next) {
      appendFileSync(${JSON.stringify(trace)}, url + "\\n");
      return next(url, context);
    } });`;
  const preload = `--import=data:text/javascript,${encodeURIComponent(tracer)}`;
  const flags = ["--listen=127.0.60.2:7946", "--http-port=8080", "--runtime=process"];
  const daemon = spawn(
    process.execPath,
    [preload, entry, "daemon", `--data-dir=${join(directory, "n1")}`, ...flags],
    {
      // The check is on, as by default. Without a service it has no registry to ask.
      env: {
        ...process.env,
        SKEIN_NAMES: "off",
        SKEIN_ISSUER: "local",
        SKEIN_IMAGE_UPDATE_CHECK: "on",
      },
      stdio: ["ignore", "pipe", "ignore"],
    },
  );
  createInterface(daemon.stdout).on("line", (line) => {
    if (line.includes("Created a new cluster.")) daemon.kill("SIGINT");
  });
  const [status] = await once(daemon, "exit");
  if (status !== 0) throw new Error(`The daemon exited with status ${status}.`);
  return [...new Set(readFileSync(trace, "utf8").split("\n"))];
}

t.test(
  "an empty node loads only the listed part of each feature",
  { timeout: 120_000 },
  async (t) => {
    const modules = await traceEmptyNode(shortDirectory(t));
    const clientFiles = modules.filter((url) => url.includes("/src/client/"));
    t.strictSame(clientFiles, [], "no file of the client layer");
    const oidcLibraries = modules.filter((url) =>
      /node_modules\/(?:jose|openid-client)\//.test(url),
    );
    t.strictSame(oidcLibraries, [], "no library for OpenID Connect");
    const files = modules.flatMap((url) => url.split(/\/src\/(?:automation|features)\//)[1] ?? []);
    const byFeature = Map.groupBy(files, (file) => file.slice(0, file.indexOf("/")));
    t.strictSame([...byFeature.keys()].sort(), Object.keys(maxFiles));
    for (const [feature, loaded] of byFeature)
      t.ok(loaded.length <= (maxFiles[feature] ?? 0), `${feature}: ${loaded.length} files`, {
        loaded,
      });
  },
);
