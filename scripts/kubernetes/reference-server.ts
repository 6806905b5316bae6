// Runs an empty, real Kubernetes control plane on loopback, to compare Skein with.

import { type ChildProcess, spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { requireKubeTool } from "./tools.ts";

const host = "127.0.0.1";
const startTimeoutMs = 300_000;

export class ReferenceServer implements AsyncDisposable {
  /** By program name. */
  readonly processes = new Map<string, ChildProcess>();
  readonly #folder = mkdtempSync(join(tmpdir(), "skein-kubernetes-"));
  readonly #certificate = join(this.#folder, "apiserver.crt");
  readonly #token = randomUUID();
  readonly #agent = new Agent({ keepAlive: true });
  readonly kubeconfig = join(this.#folder, "kubeconfig");
  #url = "";

  /** `withControllers` adds the controller manager and the scheduler. There are no nodes. */
  static async start({ withControllers = false } = {}): Promise<ReferenceServer> {
    await using cleanup = new AsyncDisposableStack();
    const server = cleanup.use(new ReferenceServer());
    await server.#startApi();
    if (withControllers) await server.#startControllers();
    cleanup.move();
    return server;
  }

  /** Sends a request as an administrator. */
  async request(
    method: string,
    path: string,
    body = "",
    headers: Readonly<Record<string, string>> = {},
  ) {
    const outgoing = request(this.#url + path, {
      method,
      agent: this.#agent,
      ca: readFileSync(this.#certificate),
      headers: {
        authorization: `Bearer ${this.#token}`,
        "content-type": "application/json",
        "content-length": Buffer.byteLength(body),
        ...headers,
      },
    });
    const response: IncomingMessage = (await once(outgoing.end(body), "response"))[0];
    return { code: response.statusCode ?? 0, body: await buffer(response) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent.destroy();
    for (const child of this.processes.values())
      if (child.kill("SIGKILL")) await once(child, "exit");
    rmSync(this.#folder, { recursive: true });
  }

  async #startApi(): Promise<void> {
    const [port, clientPort, peerPort] = await findFreePorts(3);
    this.#url = `https://${host}:${port}`;
    this.#writeCredentials();
    const etcd = `http://${host}:${clientPort}`;
    this.#spawn("etcd", {
      "listen-client-urls": etcd,
      "advertise-client-urls": etcd,
      "listen-peer-urls": `http://${host}:${peerPort}`,
      "initial-advertise-peer-urls": `http://${host}:${peerPort}`,
      "initial-cluster": `default=http://${host}:${peerPort}`,
    });
    this.#spawn("kube-apiserver", {
      "etcd-servers": etcd,
      "bind-address": host,
      "advertise-address": host,
      "secure-port": port,
      "cert-dir": this.#folder,
      "token-auth-file": "tokens.csv",
      "authorization-mode": "RBAC",
      "service-account-issuer": "https://reference.invalid",
      "service-account-key-file": "accounts.key",
      "service-account-signing-key-file": "accounts.key",
      "service-cluster-ip-range": "10.96.0.0/16",
      "allow-privileged": true,
      // The reconciler refuses a loopback address.
      "endpoint-reconciler-type": "none",
      // These rely on controllers, the scheduler or kubelets.
      "disable-admission-plugins":
        "ServiceAccount,TaintNodesByCondition,DefaultTolerationSeconds,Priority,StorageObjectInUseProtection",
      // Needs a newer etcd than conda-forge has.
      "feature-gates": "WatchList=false",
    });
    await this.#waitFor("/readyz");
    await this.#waitFor("/api/v1/namespaces/default");
  }

  async #startControllers(): Promise<void> {
    const flags = { kubeconfig: this.kubeconfig, "leader-elect": false, "secure-port": 0 };
    this.#spawn("kube-scheduler", flags);
    this.#spawn("kube-controller-manager", flags);
    await this.#waitFor("/api/v1/namespaces/default/serviceaccounts/default");
  }

  #writeCredentials(): void {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const name = "reference";
    const files = {
      "accounts.key": privateKey.export({ type: "sec1", format: "pem" }),
      "tokens.csv": `${this.#token},admin,admin,system:masters\n`,
      kubeconfig: JSON.stringify({
        clusters: [
          { name, cluster: { server: this.#url, "certificate-authority": this.#certificate } },
        ],
        users: [{ name, user: { token: this.#token } }],
        contexts: [{ name, context: { cluster: name, user: name } }],
        "current-context": name,
      }),
    };
    for (const [file, content] of Object.entries(files))
      writeFileSync(join(this.#folder, file), content);
  }

  #spawn(name: string, flags: Readonly<Record<string, unknown>>): void {
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    // The kernel ends the server if this process is killed.
    const command = ["--pdeathsig", "KILL", requireKubeTool(name), ...args];
    const log = openSync(join(this.#folder, `${name}.log`), "w");
    this.processes.set(
      name,
      spawn("setpriv", command, { cwd: this.#folder, stdio: ["ignore", log, log] }),
    );
    closeSync(log);
  }

  async #waitFor(path: string): Promise<void> {
    const signal = AbortSignal.timeout(startTimeoutMs);
    while ((await this.request("GET", path).catch(() => undefined))?.code !== 200) {
      for (const [name, { exitCode, signalCode }] of this.processes) {
        if (exitCode === null && signalCode === null) continue;
        const log = readFileSync(join(this.#folder, `${name}.log`), "utf8");
        throw new Error(`${name} exited with ${exitCode ?? signalCode}:\n${log.slice(-2_000)}`);
      }
      await sleep(200, undefined, { signal });
    }
  }
}

async function findFreePorts(count: number): Promise<number[]> {
  await using cleanup = new AsyncDisposableStack();
  const servers = Array.from({ length: count }, () => cleanup.use(createServer().listen(0, host)));
  await Promise.all(servers.map((server) => once(server, "listening")));
  return servers.map((server) => (server.address() as AddressInfo).port);
}
