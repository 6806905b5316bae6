// Servers and archives for the tests of chart downloads.

import { execFile, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import type { Test } from "tap";
import { pack } from "tar-stream";
import { stringify } from "yaml";
import { requireKubeTool } from "../../../../scripts/kubernetes/tools.ts";
import { bcrypt, password } from "../../../e2e/registry/private-registry.ts";

export async function createDirectory(t: Test): Promise<string> {
  const directory = await mkdtempDisposable(join(tmpdir(), "skein-charts-"));
  t.teardown(() => directory.remove());
  return directory.path;
}

/** Packs the chart `db`. */
export async function packChart(version: string, files: Record<string, string | Buffer> = {}) {
  const archive = pack();
  const all = { "Chart.yaml": stringify({ apiVersion: "v2", name: "db", version }), ...files };
  for (const [name, content] of Object.entries(all)) archive.entry({ name: `db/${name}` }, content);
  archive.finalize();
  return gzipSync(await buffer(archive), { level: 1 });
}

export function formatIndex(archive: Buffer, url = "db.tgz"): string {
  const entry = { name: "db", version: "1.0.0", urls: [url], digest: hash("sha256", archive) };
  return stringify({ apiVersion: "v1", entries: { db: [entry] } });
}

/** Serves contents or handlers by path, and records the requests. */
export async function serveFiles(
  t: Test,
  files: Record<string, string | Buffer | RequestListener>,
) {
  const requests: { url: string; authorization: string | undefined }[] = [];
  const server = createServer((request, response) => {
    const { url = "", headers } = request;
    requests.push({ url, authorization: headers.authorization });
    const file = files[url.replace(/\?.*/, "")];
    if (typeof file === "function") file(request, response);
    else response.writeHead(file === undefined ? 404 : 200).end(file);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => server.close().closeAllConnections());
  return { origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, files, requests };
}

/** A real OCI registry with TLS and a password, and a Helm that is logged in to it. */
export async function startChartRegistry(t: Test) {
  const cwd = await createDirectory(t);
  const caFile = join(cwd, "ca.pem");
  const env = { PATH: process.env["PATH"], HOME: cwd, SSL_CERT_FILE: caFile };
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, { cwd, env });
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=charts -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out ca.pem";
  await run("openssl", ...request.split(" "));
  writeFileSync(join(cwd, "users"), `ann:${bcrypt}\n`);
  const settings = {
    version: 0.1,
    storage: { filesystem: { rootdirectory: join(cwd, "blobs") } },
    http: { addr: "127.0.0.1:0", tls: { certificate: "ca.pem", key: "key.pem" } },
    auth: { htpasswd: { realm: "test", path: "users" } },
  };
  writeFileSync(join(cwd, "registry.yml"), JSON.stringify(settings));
  const registry = spawn("docker-registry", ["serve", "registry.yml"], {
    cwd,
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(registry, "exit");
  const stop = async () => {
    registry.kill();
    await exited;
  };
  t.teardown(stop);
  const host = await new Promise<string>((resolve, reject) => {
    createInterface(registry.stderr)
      .on("line", (line) => {
        const address = /listening on ([\d.:]+)/.exec(line)?.[1];
        if (address) resolve(address);
      })
      .on("close", () => reject(new Error("the registry has exited")));
  });
  // The oldest supported Helm, which may be on the PATH, cannot push over TLS to loopback.
  const helm = requireKubeTool("helm");
  await run(helm, "registry", "login", host, "--username=ann", `--password=${password}`);
  const repository = `oci://${host}/charts`;
  return {
    host,
    repository,
    caFile,
    ca: readFileSync(caFile, "utf8"),
    login: { username: "ann", password },
    stop,
    helm: async (...args: string[]) => (await run(helm, ...args)).stdout,
    async push(archive: Buffer) {
      writeFileSync(join(cwd, "chart.tgz"), archive);
      await run(helm, "push", "chart.tgz", repository);
    },
  };
}
