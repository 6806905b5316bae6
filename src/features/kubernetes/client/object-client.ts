// A minimal client of the Kubernetes API, over any transport of the CLI.

import type { ApiTransport } from "../../../api/client/client.ts";
import { ApiError, type ProblemCode } from "../../../api/contract/problem.ts";
import { type KubeObject, nameOf, namespaceOf, withMetadata } from "../object.ts";
import { findReplacement } from "./replaced-kinds.ts";

/** An object with its namespace filled in, and its URL path. */
export type Located = { readonly object: KubeObject; readonly path: string };

type ApiResource = { readonly name: string; readonly kind: string; readonly namespaced: boolean };

const problemCodes: Readonly<Record<number, ProblemCode>> = {
  400: "invalid",
  401: "unauthorized",
  403: "forbidden",
  404: "not_found",
  409: "conflict",
  413: "too_large",
  422: "invalid",
  429: "busy",
  503: "no_quorum",
};

/** Its methods throw `ApiError`. */
export class ObjectClient {
  readonly #transport: ApiTransport;
  readonly #signal: AbortSignal;
  readonly #proof: string | undefined;
  readonly #resources = new Map<
    string,
    Promise<{ resources: readonly ApiResource[] } | undefined>
  >();

  constructor(transport: ApiTransport, signal: AbortSignal, proof?: string) {
    this.#proof = proof;
    this.#transport = transport;
    this.#signal = signal;
  }

  /** `selected` is the namespace that the user chose, if any. */
  async locate(object: KubeObject, selected?: string): Promise<Located> {
    const { apiVersion, kind } = object;
    const segments = apiVersion.split("/").map(encodeURIComponent);
    const base = `/${segments.length > 1 ? "apis" : "api"}/${segments.join("/")}`;
    const list = await this.#resources.getOrInsertComputed(base, () => this.find(base));
    const resource = list?.resources?.find(
      (each) => each.kind === kind && !each.name.includes("/"),
    );
    if (resource === undefined) {
      const advice =
        findReplacement(object) ??
        "It serves the built-in kinds for applications of Kubernetes 1.34, and no custom resources.";
      throw new ApiError("invalid", `Skein has no ${kind} in ${apiVersion}. ${advice}`);
    }
    const path = `${resource.name}/${encodeURIComponent(nameOf(object))}`;
    if (!resource.namespaced)
      return { object: withMetadata(object, { namespace: "" }), path: `${base}/${path}` };
    const namespace = namespaceOf(object) || (selected ?? "default");
    if (namespace !== (selected ?? namespace))
      throw new ApiError(
        "invalid",
        `This ${kind} is in the namespace ${namespace}, but ${selected} is selected. Select the same one with -n.`,
      );
    return {
      object: withMetadata(object, { namespace }),
      path: `${base}/namespaces/${encodeURIComponent(namespace)}/${path}`,
    };
  }

  async find<T = KubeObject>(path: string): Promise<T | undefined> {
    try {
      return (await this.#send("GET", path)).object as T;
    } catch (error) {
      if (error instanceof ApiError && error.code === "not_found") return undefined;
      throw error;
    }
  }

  /** Server-side apply. The file wins over changes made by others, as with a Compose file. */
  async apply(
    { path, object }: Located,
    { isDryRun = false, manager = "skein", keepNewerValues = false } = {},
  ) {
    const {
      uid: _uid,
      resourceVersion: _version,
      managedFields: _managers,
      ...metadata
    } = object.metadata ?? {};
    const query = `fieldManager=${manager}&force=true&fieldValidation=Strict${isDryRun ? "&dryRun=All" : ""}`;
    const keep = keepNewerValues ? "&keepNewerValues=true" : "";
    return await this.#send(
      "PATCH",
      `${path}?${query}${keep}`,
      JSON.stringify({ ...object, metadata }),
    );
  }

  /** Fails if the object has changed since its resource version. */
  async replace({ path, object }: Located): Promise<void> {
    await this.#send("PUT", path, JSON.stringify(object));
  }

  async ensureNamespace(name: string): Promise<void> {
    const located = await this.locate({ apiVersion: "v1", kind: "Namespace", metadata: { name } });
    if ((await this.find(located.path)) === undefined) await this.apply(located);
  }

  async delete({ path }: Pick<Located, "path">): Promise<void> {
    await this.#send("DELETE", path);
  }

  async #send(method: string, path: string, body?: string) {
    const request = {
      method,
      path,
      body,
      proof: this.#proof,
      contentType: method === "PUT" ? "application/json" : "application/apply-patch+yaml",
    };
    const {
      status,
      lines,
      warnings = [],
    } = await this.#transport.send({ ...request, signal: this.#signal, onSent: () => undefined });
    const document = JSON.parse((await Array.fromAsync(lines)).join("\n"));
    if (status >= 300)
      throw new ApiError(problemCodes[status] ?? "internal", document.message ?? document.detail);
    // A header is a code, an agent and a quoted text.
    const texts = warnings.map((header): string => JSON.parse(header.slice(header.indexOf('"'))));
    return { object: document as KubeObject, warnings: texts };
  }
}
