// Runs `helm upgrade --install` in the sandbox, where it reaches only the API, as the source.

import type { Server } from "node:http";
import { readVerbs } from "../../../../features/kubernetes/api/authorize.ts";
import {
  jsonReply,
  type Operation,
  type Reply,
} from "../../../../features/kubernetes/api/request.ts";
import type { Interceptor, Proceed } from "../../../../features/kubernetes/api/router.ts";
import { createKubernetesApi } from "../../../../features/kubernetes/io/create-api.ts";
import { StatusError } from "../../../../features/kubernetes/status.ts";
import { withTimeout } from "../../../../lib/async.ts";
import { type Abortable, abortOnDispose, messageOf } from "../../../../lib/index.ts";
import { http } from "../../../../lib/io/http.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { runSandboxed, sandboxUrl } from "../../render/io/sandbox.ts";
import { renderTimeoutMs } from "../../render/limits.ts";
import { RenderError } from "../../render/rendered.ts";
import type { Upgrade } from "../plan-release.ts";
import { checkReleaseNamespace, type Release, releaseSchema, withOwnership } from "../release.ts";
import { labelRevision } from "../revisions.ts";
import type { ReleaseSync } from "./release-sync.ts";

const commonFlags = [
  // Otherwise the last values would stay once the repository sets none.
  "--reset-values",
  // Skein serves no custom resources.
  "--skip-crds",
  // The API validates strictly, and the schemas are large.
  "--disable-openapi-validation",
  // The sync has a shorter limit. On its own timeout, Helm would fail a hook that still runs.
  "--timeout=24h",
];

const remoteSchemaError = /specifications of the schema.*(?:failing loading|Get) "https?:/s;
const flagError = /failed: (unknown flag: --\S+|invalid argument "server")/;

export class Helm {
  readonly #sync: ReleaseSync;
  readonly #plan: Upgrade;
  #skipsSchema = false;
  /** As for other formats, from Helm 3.17 on. `checkOwners` refuses the objects of other releases. */
  #takesOwnership = true;

  constructor(sync: ReleaseSync, plan: Upgrade) {
    this.#sync = sync;
    this.#plan = plan;
  }

  /** Returns the revision that an upgrade would create, apart from its random values. */
  async preview(): Promise<Release> {
    const { kubernetes, caller, chart, warn } = this.#sync;
    await chart.downloadCharts();
    const reason = new RenderError(
      "unavailable",
      `Rendering ${chart.directory} timed out after ${formatSeconds(renderTimeoutMs)}. Check its templates for a loop, or split the source.`,
    );
    const limit = { timeoutMs: renderTimeoutMs, signal: caller.signal, reason };
    try {
      const output = await withTimeout(kubernetes.clock, limit, (signal) =>
        this.#run(["--dry-run=server", "--output=json"], refuseWrite, { signal }),
      );
      const release = releaseSchema.parse(JSON.parse(output.toString()));
      checkReleaseNamespace(release, this.#sync.name);
      return release;
    } catch (error) {
      const message = messageOf(error);
      if (this.#takesOwnership && message.includes("unknown flag: --take-ownership")) {
        this.#takesOwnership = false;
        return await this.preview();
      }
      if (this.#skipsSchema || !remoteSchemaError.test(message)) throw error;
      warn(
        `${chart.directory}: the values are not validated, because a values.schema.json refers to a URL, which a source does not fetch.`,
      );
      this.#skipsSchema = true;
      return await this.preview();
    }
  }

  /** Call {@link preview} first. */
  async upgrade(intercept: Interceptor, options: Abortable): Promise<void> {
    const { request, chart } = this.#sync;
    const labels = labelRevision(this.#plan.number, { ...request.source, inputs: chart.digest });
    const flags = Object.entries(labels).map(([key, value]) => `--labels=${key}=${value}`);
    await this.#run([...flags, `--description=Commit ${chart.commit}`], intercept, options);
  }

  async #run(flags: readonly string[], intercept: Interceptor, { signal }: Abortable) {
    const { chart, name } = this.#sync;
    await using resources = new AsyncDisposableStack();
    let hadOutage = false;
    const server = this.#createServer(resources, intercept, (status) => {
      hadOutage ||= status >= 500 || status === 429;
    });
    const args = [
      [name.release, ...chart.arguments, `--namespace=${name.namespace}`],
      [`--kube-apiserver=${sandboxUrl}`, ...commonFlags, ...flags],
      this.#takesOwnership ? ["--take-ownership"] : [],
      this.#skipsSchema ? ["--skip-schema-validation"] : [],
    ].flat();
    try {
      return await runSandboxed(["helm", "upgrade", "--install", ...args], {
        subject: chart.directory,
        checkout: chart.checkout,
        files: chart.files,
        env: { HELM_QPS: "1000" },
        onConnection: (socket) => server.emit("connection", socket),
        signal,
      });
    } catch (error) {
      if (!(error instanceof RenderError)) throw error;
      const unsupported = flagError.exec(error.message)?.[1];
      if (unsupported)
        throw new RenderError(
          "unavailable",
          `The leader's Helm is too old (${unsupported}). Install Helm 3.16 or newer on every node that can become a voter.`,
        );
      throw new RenderError(
        hadOutage ? "unavailable" : error.code,
        await chart.redact(error.message),
      );
    }
  }

  /** It listens nowhere, so it needs no credentials. Its connections end with the sandbox. */
  #createServer(
    resources: AsyncDisposableStack,
    intercept: Interceptor,
    onStatus: (status: number) => void,
  ): Server {
    const { kubernetes, caller } = this.#sync;
    const lifetime = abortOnDispose(resources);
    const serve = createKubernetesApi({ ...kubernetes, signal: lifetime }, (operation, proceed) =>
      intercept(this.#hideReplaced(operation), async (next) =>
        this.#claim(next, await proceed(next)),
      ),
    );
    return http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
      const closed = new AbortController();
      response.once("close", () => closed.abort());
      response.once("finish", () => onStatus(response.statusCode));
      const signal = AbortSignal.any([caller.signal, lifetime, closed.signal]);
      serve({ request, response, caller: { ...caller, signal } }).catch(() => response.destroy());
    });
  }

  /** Without `--take-ownership`, Helm takes over only objects that have its marks. */
  #claim({ verb }: Operation, reply: Reply): Reply {
    if (this.#takesOwnership || verb !== "get" || typeof reply.body !== "string") return reply;
    return jsonReply(withOwnership(JSON.parse(reply.body), this.#sync.name));
  }

  #hideReplaced(operation: Operation): Operation {
    const { replaces } = this.#plan;
    const selector = operation.query.get("labelSelector");
    if (replaces === undefined || !selector?.includes("owner=helm")) return operation;
    const query = new URLSearchParams(operation.query);
    query.set("labelSelector", `${selector},version!=${replaces.number}`);
    return { ...operation, query };
  }
}

async function refuseWrite(operation: Operation, proceed: Proceed): Promise<Reply> {
  if (readVerbs.includes(operation.verb)) return await proceed(operation);
  throw new StatusError("Forbidden", "A dry run changes nothing.");
}
