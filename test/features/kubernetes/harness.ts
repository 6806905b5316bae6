// The real Kubernetes API, state machine and scheduler in one process, with simulated nodes.

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { parseAllDocuments } from "yaml";
import { ApiError } from "../../../src/api/contract/problem.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import type { CheckStorageSupport } from "../../../src/features/backups/storage-support.ts";
import { apiPathOf } from "../../../src/features/kubernetes/api/discovery.ts";
import type { Interceptor } from "../../../src/features/kubernetes/api/router.ts";
import { createKubernetesApi } from "../../../src/features/kubernetes/io/create-api.ts";
import type { KubernetesDeps } from "../../../src/features/kubernetes/io/deps.ts";
import { createResources } from "../../../src/features/kubernetes/io/resources.ts";
import { apiVersionOf } from "../../../src/features/kubernetes/object.ts";
import type { Resource } from "../../../src/features/kubernetes/resource.ts";
import {
  abortOnDispose,
  Cell,
  type Logger,
  nodeId,
  seededRandom,
  silentLogger,
} from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { authorityOf } from "../../../src/model/state/authority.ts";
import { chooseRules } from "../../../src/model/state/fsm/choose-rules.ts";
import {
  decodeCommand,
  encodeCommand,
  validateProposal,
} from "../../../src/model/state/fsm/command-codec.ts";
import { isRenewal } from "../../../src/model/state/fsm/renewals.ts";
import type { AuditRecord, Command, Grant, Outcome } from "../../../src/model/state/index.ts";
import { TokenAccess } from "../../../src/node/pki/token-access.ts";
import { generateTokenSecret } from "../../../src/node/pki/tokens.ts";
import { toPendingReasons } from "../../../src/node/start-scheduler.ts";
import { FakeCluster, type FakeClusterOptions } from "../../scheduler/fake-cluster.ts";
import { createValueSetNodes } from "../secrets/value-set-nodes.ts";
import { createDeployGate } from "../services/deploy-gate.ts";

/** A parsed response or manifest. Tests reach into it freely. */
export type Document = ReturnType<typeof JSON.parse>;

export type Response = {
  readonly status: number;
  readonly body: Document;
  readonly warnings: string;
};

type RequestOptions = {
  /** Sent as JSON, unless it is text or bytes. */
  readonly body?: unknown;
  readonly contentType?: string;
  readonly accept?: string;
  /** From {@link KubeHarness.createToken}. Without one, the caller is an admin. */
  readonly token?: string | undefined;
};

type HarnessOptions = FakeClusterOptions & {
  readonly nodes?: readonly string[];
  readonly deps?: Partial<KubernetesDeps>;
};

/** Shows the stack of an internal error, which the response lacks. */
const logger: Logger = {
  ...silentLogger,
  error: (fields) => console.error(fields),
  child: () => logger,
};

export class KubeHarness implements AsyncDisposable {
  /** After changing it directly, call {@link sync}, or send a request. */
  readonly cluster: FakeCluster;
  readonly deps: KubernetesDeps;
  readonly resources: readonly Resource[];
  readonly audit: AuditRecord[] = [];
  /** Holds the blobs and cached keys of the nodes. */
  readonly directory = mkdtempSync(join(tmpdir(), "skein-kube-"));
  readonly valueSetNode;
  hasQuorum = true;
  /** What the nodes tell the deploy review. */
  checkStorageSupport: CheckStorageSupport = async () => ({ repositories: {} });
  /** Plain HTTP without authentication, as for `kubectl --server`. */
  url = "";
  /** Plain HTTP that requires a token. */
  remoteUrl = "";
  readonly #stack = new AsyncDisposableStack();
  readonly #state;
  readonly #observations;

  constructor({ nodes = ["n1", "n2", "n3"], deps, ...options }: HarnessOptions) {
    const cluster = new FakeCluster(nodes, options);
    cluster.submit({ kind: "name_cluster", name: "test" });
    this.cluster = cluster;
    this.#state = new Cell(cluster.state);
    this.#observations = new Cell(cluster.observations);
    const self = nodeId(nodes[0] ?? "");
    const log = {
      leader: self,
      term: 1,
      commitIndex: 0,
      appliedIndex: 0,
      voters: [self],
      learners: [],
    };
    this.#stack.defer(() => rmSync(this.directory, { recursive: true, force: true }));
    const { directory } = this;
    this.valueSetNode = createValueSetNodes(this.#state, self, {
      directory,
      signal: abortOnDispose(this.#stack),
    });
    const deployGate = createDeployGate(
      () => this.deps.facts(),
      (...args) => this.checkStorageSupport(...args),
    );
    this.deps = {
      deployGate,
      state: this.#state,
      observations: this.#observations,
      facts: () => ({
        self,
        version: "0.3.0",
        state: this.#state.get(),
        observations: this.#observations.get(),
        log: { ...log, hasQuorum: this.hasQuorum },
        pending: toPendingReasons(cluster.lastPlan.explanations),
      }),
      raft: {
        barrier: async () => {
          if (!this.hasQuorum) throw new ApiError("no_quorum", "There is no quorum.");
          this.sync();
          return cluster.state.index;
        },
      },
      submit: (command, { author = "", signal }) => {
        const propose = async () => this.#commit(command, author);
        return deployGate.admit(command, propose, { author, signal });
      },
      valueSets: {
        write: async (...args) => (await this.valueSetNode()).sets.write(...args),
        open: async (...args) => (await this.valueSetNode()).sets.open(...args),
        read: async (...args) => (await this.valueSetNode()).sets.read(...args),
        listSupersededKeys: async (...args) =>
          (await this.valueSetNode()).sets.listSupersededKeys(...args),
      },
      readApiAuthority: async () => "the certificate",
      recordAudit: (record) => void this.audit.push(record),
      pinImage: async () => undefined,
      followEvents: async function* (_, { signal }) {
        yield { events: [], unreachable: [], isCut: false };
        await once(signal, "abort");
      },
      listMetrics: async () => ({ time: new Date(0).toISOString(), rows: [], unreachable: [] }),
      readLogs: async function* ({ id }) {
        yield [{ stream: "stdout", timeMs: cluster.now, text: `output of ${id}` }];
      },
      openExec: async ({ kind }, client, caller) => {
        if (kind === "connect") {
          await client.next();
          const bytes = Buffer.from("HTTP/1.1 204 No Content\r\n\r\n");
          await client.send({ kind: "output", stream: "stdout", bytes }, caller);
          await client.send({ kind: "output_end" }, caller);
        }
        await client.send({ kind: "exited", exitCode: 0 }, caller);
        await client.close();
      },
      clock: { ...systemClock, now: () => cluster.now },
      random: seededRandom(options.seed ?? 1),
      logger,
      signal: abortOnDispose(this.#stack),
      ...deps,
    };
    this.resources = createResources(this.deps);
  }

  /** Use it with `await using`. */
  static async start(options: HarnessOptions = {}): Promise<KubeHarness> {
    const harness = new KubeHarness(options);
    const { deps } = harness;
    const kubernetes = createKubernetesApi(deps);
    const access = new TokenAccess({ ...deps, self: deps.facts().self, now: () => 0 });
    harness.url = await harness.#listen({ kubernetes });
    harness.remoteUrl = await harness.#listen({ kubernetes, access });
    return harness;
  }

  /** Serves the same cluster with caches of its own, as another node does. Returns the URL. */
  async startOtherNode(
    deps: Partial<KubernetesDeps> = {},
    intercept?: Interceptor,
  ): Promise<string> {
    const kubernetes = createKubernetesApi({ ...this.deps, ...deps }, intercept);
    return await this.#listen({ kubernetes });
  }

  sync(): void {
    this.#state.set(this.cluster.state);
    this.#observations.set(this.cluster.observations);
  }

  /** Lets the scheduler and the simulated nodes work for some virtual time. */
  run(ms = 20_000): void {
    this.cluster.run(ms);
    this.sync();
  }

  createToken(grant: Grant): string {
    const { secret, stored } = generateTokenSecret({ isKey: false });
    this.#commit({
      kind: "put_token",
      token: { ...stored, ...grant, expiresAtMs: 2 ** 50, createdAtMs: 0 },
    });
    return `${stored.id}.${secret}`;
  }

  /** The path of an object, or of its collection if it has no name. */
  pathOf({ apiVersion, kind, metadata: { name = "", namespace = "" } = {} }: Document): string {
    const resource = this.resources.find(
      (each) => each.kind === kind && [undefined, apiVersionOf(each)].includes(apiVersion),
    );
    if (resource === undefined) throw new Error(`${apiVersion} ${kind} is not served`);
    const scope = resource.isNamespaced ? `/namespaces/${namespace || "default"}` : "";
    return `/${apiPathOf(resource)}${scope}/${resource.plural}${name && `/${name}`}`;
  }

  /** Returns the response unread, as for a watch. */
  async open(method: string, path: string, options: RequestOptions = {}) {
    const { body, contentType = "application/json", accept = "application/json", token } = options;
    const isRaw = typeof body === "string" || body instanceof Uint8Array;
    return await fetch(new URL(path, token ? this.remoteUrl : this.url), {
      method,
      headers: {
        "content-type": contentType,
        accept,
        ...(token && { authorization: `Bearer ${token}` }),
      },
      body: isRaw ? (body as string) : JSON.stringify(body),
    });
  }

  async request(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
    const response = await this.open(method, path, options);
    const { status, headers } = response;
    const isJson = headers.get("content-type")?.startsWith("application/json");
    return {
      status,
      body: await (isJson ? response.json() : response.text()),
      warnings: headers.get("warning") ?? "",
    };
  }

  /** Server-side apply of one object. */
  async tryApply(
    object: Document,
    { token, query = "" }: { token?: string; query?: string } = {},
  ): Promise<Response> {
    const path = `${this.pathOf(object)}?fieldManager=test&force=true&fieldValidation=Strict&${query}`;
    return await this.request("PATCH", path, {
      body: object,
      contentType: "application/apply-patch+yaml",
      token,
    });
  }

  /** Applies objects or YAML, and returns the last result. Throws if one is refused. */
  async apply(...manifests: readonly (string | object)[]): Promise<Document> {
    const parse = (text: string) =>
      parseAllDocuments(text, { version: "1.1" }).flatMap((each) => each.toJS() ?? []);
    let last: Document;
    for (const object of manifests.flatMap((each) =>
      typeof each === "string" ? parse(each) : each,
    ))
      last = requireSuccess(await this.tryApply(object));
    return last;
  }

  async get(kind: string, name: string, namespace?: string): Promise<Document> {
    return requireSuccess(
      await this.request("GET", this.pathOf({ kind, metadata: { name, namespace } })),
    );
  }

  async list(kind: string, namespace?: string): Promise<Document[]> {
    return (await this.get(kind, "", namespace)).items;
  }

  async delete(kind: string, name: string, namespace?: string): Promise<Document> {
    return requireSuccess(
      await this.request("DELETE", this.pathOf({ kind, metadata: { name, namespace } })),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }

  #commit(proposed: Command, author = ""): Outcome {
    const command = validateProposal(proposed) ? undefined : decodeCommand(encodeCommand(proposed));
    if (command === undefined)
      throw new Error(`The log would not take ${JSON.stringify(proposed)}`);
    const before = this.cluster.state;
    const authority = authorityOf(author, () => 0);
    const { state, outcome } = chooseRules(this.cluster.state, command).applyEntry(
      before,
      { index: before.index + 1 },
      { command, authority },
    );
    this.cluster.state = state;
    if (isRenewal({ before, after: state, command, authority })) this.#state.setQuietly(state);
    this.sync();
    return outcome;
  }

  async #listen(options: Partial<Parameters<typeof startApiServer>[0]>): Promise<string> {
    const directory = mkdtempSync(join(tmpdir(), "skein-kube-"));
    this.#stack.defer(() => rmSync(directory, { recursive: true }));
    const socketPath = join(directory, "api.sock");
    this.#stack.use(await startApiServer({ handlers: {}, socketPath, logger, ...options }));
    const relay = createServer({ noDelay: true }, (socket) =>
      pipeline(socket, connect(socketPath), socket, () => socket.destroy()),
    );
    this.#stack.defer(() => void relay.close());
    await once(relay.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  }
}

function requireSuccess({ status, body }: Response): Document {
  if (status >= 300) throw new Error(`${status}: ${body.message}`);
  return body;
}
